"use strict";

const KINDS = [
  ["proposer", "Blocks"],
  ["attester", "Attestations"],
  ["aggregator", "Aggregates"],
  ["sync_message", "Sync messages"],
  ["sync_contribution", "Contributions"],
  ["execution_payload_envelope", "Payloads"],
  ["payload_attestation", "Payload votes"],
];
// Kinds that only newer forks have: shown once there is a duty.
const NEWER = ["execution_payload_envelope", "payload_attestation"];
const STEPS = [
  ["fetched", "fetched from the beacon node"],
  ["decided", "agreed on"],
  ["signed", "signed by this node"],
  ["complete", "signed by enough nodes"],
  ["published", "published"],
];
// Kinds that the node looks for in blocks.
const INCLUDED = ["proposer", "attester", "sync_message"];
// How long an answer may take, and an event beyond its slot.
const PATIENCE_MS = 6000;

let latest = null;
// The duty whose time line is shown; until the reader chooses one, the latest included attestation.
let chosen = null;
// Makes each request for a chart a new one to the browser.
let drawn = 0;

// Everything from the node is set as text, never as markup.
function element(name, text, className) {
  const made = document.createElement(name);
  if (text !== undefined) made.textContent = text;
  if (className) made.className = className;
  return made;
}

function fill(id, children) {
  document.getElementById(id).replaceChildren(...children);
}

const keyOf = (duty) => `${duty.slot}/${duty.kind}`;
const nameOf = (duty) => `${KINDS.find(([kind]) => kind === duty.kind)[1]} of slot ${duty.slot}`;

function showVerdict({ level, title, detail }) {
  document.getElementById("state").className = level;
  for (const [id, text] of [["verdict", title], ["detail", detail]]) {
    // Screen readers repeat whatever is set here.
    if (document.getElementById(id).textContent !== text) fill(id, [text]);
  }
  document.title = `${title} – Phalanx`;
}

function reasonsOf(duty) {
  const reasons = Object.entries(duty.reasons || {}).map(([code, text]) => `${text} (${code})`);
  if (duty.failed_operator) reasons.push(`The round was led by ${duty.failed_operator}.`);
  if (duty.left_out_remedy) reasons.push(duty.left_out_remedy);
  const isMissed = duty.outcome === "missed" || duty.outcome === "part";
  return isMissed && reasons.length === 0 ? ["Not published in time. The reason follows when the duty expires."] : reasons;
}

function showDuty(duty, peers) {
  document.getElementById("duty").hidden = !duty;
  if (!duty) return;
  const steps = STEPS.filter(([step]) => duty[step] !== undefined).sort(([a], [b]) => duty[a] - duty[b])
    .map(([step, text]) => `${(duty[step] / 1000).toFixed(2)} s: ${text}`);
  if (duty.included > 0) steps.push(`slot ${duty.included_in}: included, ${duty.included} of ${duty.done}`);
  else if (duty.done > 0 && INCLUDED.includes(duty.kind)) steps.push("not seen in a block so far");
  const list = element("ul");
  list.append(...steps.map((step) => element("li", step)));
  const lines = [element("p", `${nameOf(duty)}: ${duty.done} of ${duty.expected}`), list];
  const absent = peers.filter((_, index) => !duty.signers.includes(index)).map((peer) => peer.operator);
  if (absent.length > 0) lines.push(element("p", `No signature from ${absent.join(", ")}`, "faint"));
  fill("duty", [...lines, ...reasonsOf(duty).map((reason) => element("p", reason))]);
}

function cellOf(duty, label) {
  if (!duty || duty.outcome === "none") return element("span", undefined, "cell none");
  const cell = element("button", undefined, `cell ${duty.outcome}`);
  cell.type = "button";
  cell.id = keyOf(duty);
  cell.title = `slot ${duty.slot}: ${duty.done} of ${duty.expected}${duty.included > 0 ? `, ${duty.included} included` : ""}`;
  cell.setAttribute("aria-label", `${label}, ${cell.title}`);
  cell.addEventListener("click", () => {
    chosen = cell.id;
    showGrid(latest);
  });
  return cell;
}

function showGrid(status) {
  const first = Math.max(status.epoch - 1, 0) * status.slots_per_epoch;
  const byDuty = new Map(status.duties.map((duty) => [keyOf(duty), duty]));
  const detailed = byDuty.get(chosen) || status.duties.find((duty) => duty.kind === "attester" && duty.included > 0);
  const isShown = ([kind]) => !NEWER.includes(kind) || status.duties.some((duty) => duty.kind === kind);
  const rows = KINDS.filter(isShown).map(([kind, label]) => {
    const row = element("div", undefined, "row");
    row.append(element("span", label, "label"));
    for (let slot = first; slot <= status.slot; slot += 1) {
      const duty = byDuty.get(keyOf({ slot, kind }));
      const cell = cellOf(duty, label);
      if (slot % status.slots_per_epoch === 0 && slot !== first) cell.classList.add("first");
      if (duty && duty === detailed) cell.classList.add("chosen");
      row.append(cell);
    }
    return row;
  });
  const grid = document.getElementById("grid");
  const [left, focused] = [grid.scrollLeft, document.activeElement.id];
  // The newest slot stays in view, unless the reader has scrolled back.
  const follows = left + grid.clientWidth >= grid.scrollWidth - 2;
  fill("grid", rows);
  grid.scrollLeft = follows ? grid.scrollWidth : left;
  if (focused) document.getElementById(focused)?.focus({ preventScroll: true });
  showDuty(detailed, status.peers);
}

function showChart(subject, labels, status) {
  const figure = document.getElementById(`${subject}-chart`);
  figure.hidden = status.duties.filter((duty) => duty.kind === "attester" && duty.signers.length > 0).length < 2;
  if (figure.hidden) return;
  drawn += 1;
  figure.querySelector("img").src = `chart.svg?of=${subject}&width=${figure.clientWidth}&n=${drawn}`;
  figure.querySelector(".legend").replaceChildren(...labels.map((label, index) => {
    const entry = element("span", label);
    entry.style.borderColor = `rgb(${status.colours[index % status.colours.length]})`;
    return entry;
  }));
}

function showCharts(status) {
  showChart("steps", ["fetched", "agreed", "published"], status);
  showChart("peers", status.peers.map((peer) => peer.operator), status);
}

function showMissed(status) {
  const missed = status.duties.filter((duty) => reasonsOf(duty).length > 0);
  // Those with a reason come first: in an outage, the latest duties have none yet.
  missed.sort((a, b) => Boolean(b.reasons) - Boolean(a.reasons));
  const lines = missed.slice(0, 20).map((duty) => element("li", `${nameOf(duty)}: ${reasonsOf(duty).join(" ")}`));
  fill("missed", lines.length > 0 ? lines : [element("li", "none")]);
}

function table(id, head, rows) {
  const line = (kind, cells) => {
    const row = element("tr");
    row.append(...cells.map((cell) => (cell instanceof Node ? cell : element(kind, cell))));
    return row;
  };
  fill(id, [line("th", head), ...rows.map((cells) => line("td", cells))]);
}

function showPeers(status) {
  const percent = (part, all) => (all > 0 ? `${Math.round((100 * part) / all)} %` : "–");
  table("peers", ["Operator", "State", "Signed", "Late"], status.peers.map((peer) => {
    const state = [peer.is_me && "this node", peer.trouble].filter(Boolean).join(", ") || "connected";
    const level = peer.trouble && (peer.is_me || peer.is_connected ? "poor" : "wrong");
    return [peer.operator, element("td", state, level), percent(peer.signed, peer.expected), percent(peer.late, peer.signed)];
  }));
}

function showProtocol(status) {
  fill("protocol", (status.protocol?.lines ?? []).map((line) => element("p", line)));
}

function showBeaconNodes({ beacon_nodes: nodes }) {
  document.getElementById("beacon").hidden = !nodes;
  document.getElementById("split").hidden = !nodes?.split.length;
  if (!nodes) return;
  const paragraphs = (lines) => lines.map((line) => element("p", line));
  const cell = (...children) => {
    const made = element("td");
    made.append(...children);
    return made;
  };
  fill("split", paragraphs(nodes.split));
  table("beacon-nodes", ["Beacon node", "State", "Slots behind", "Latency"], nodes.own.map((node) => [
    cell(element("div", node.name), element("div", `${node.role}, ${node.clients}`, "faint")),
    element("td", node.text, node.remedy && (["down", "other_fork"].includes(node.condition) ? "wrong" : "poor")),
    String(node.slots_behind ?? "–"),
    node.latency_ms === undefined ? "–" : `${node.latency_ms} ms`,
  ]));
  fill("remedies", paragraphs(nodes.own.filter((node) => node.remedy).map((node) => `${node.name} is ${node.text}. ${node.remedy}`)));
  const { harm, unknown, lacks_second_client: lacksSecondClient, lines } = nodes.exposure;
  const level = { wrong_fork: "wrong", stop: "poor", nothing: unknown.length > 0 ? "unknown" : "good" }[harm];
  document.getElementById("exposure").className = lacksSecondClient ? "wrong" : level;
  fill("exposure", paragraphs(lines));
  table("clients", ["Operator", "Beacon nodes"], nodes.operators.map(({ name, clients }) =>
    [name, clients.length > 0 ? cell(...clients.map((pair) => element("div", pair))) : element("td", "no report", "faint")]));
}

function showNext(status) {
  fill("next", status.next.lines.map((line) => element("li", line)));
}

let shownValidators = "";

function showValidators(status) {
  // A cluster may have thousands, and they change once an epoch.
  const received = JSON.stringify(status.validators);
  if (received === shownValidators) return;
  shownValidators = received;
  const sorted = status.validators.toSorted((a, b) => Number(a.index) - Number(b.index));
  table("validators", ["Index", "Status", "Balance", "Key"], sorted.map((validator) =>
    [validator.index, validator.status.replaceAll("_", " "), `${(validator.balance_gwei / 1e9).toFixed(3)} ETH`, validator.key]));
}

function show(status) {
  latest = status;
  status.slot = Number(status.slot);
  for (const duty of status.duties) duty.slot = Number(duty.slot);
  fill("name", [status.node.operator || "Phalanx"]);
  fill("about", [`Phalanx ${status.node.version}, ${status.node.network}, epoch ${status.epoch}, slot ${status.slot}`]);
  document.body.className = "";
  showVerdict(status.verdict);
  [showGrid, showCharts, showPeers, showProtocol, showBeaconNodes, showNext, showMissed, showValidators].forEach((part) => part(status));
}

function showStale(title, detail) {
  document.body.className = "stale";
  showVerdict({ level: "wrong", title, detail });
  fill("next", [element("li", "unknown")]);
}

let events = null;
let watchdog = null;
let isLoading = false;

function listen() {
  events?.close();
  events = new EventSource("status/events");
  events.addEventListener("change", load);
  events.addEventListener("error", load);
}

async function load() {
  if (isLoading) return;
  isLoading = true;
  const get = (path) => fetch(path, { signal: AbortSignal.timeout(PATIENCE_MS) });
  try {
    const answer = await get("status.json");
    // A node that waits for its beacon node serves only its readiness.
    if (answer.ok) show(await answer.json());
    else showStale("Not ready", await (await get("readyz")).text());
  } catch (error) {
    console.warn(error);
    showStale("The node does not answer", "Check that it runs and can be reached. Below is what it told last.");
  }
  isLoading = false;
  // A machine that loses power closes no connection, but a node that lives sends an event in every slot.
  clearTimeout(watchdog);
  watchdog = setTimeout(start, (latest?.slot_ms ?? 0) + PATIENCE_MS);
}

function start() {
  listen();
  load();
}

addEventListener("resize", () => latest && showCharts(latest));
start();
