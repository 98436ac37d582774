// The duties of the last epochs: a cell for each, the time line of one, the missed ones, and two charts.

import {
  button, byId, faint, fill, icon, make, number, onButton, operatorName, second, sentence, state, status, timeOf, withStyle,
} from "./parts.js";

const KINDS = {
  proposer: "Blocks",
  attester: "Attestations",
  aggregator: "Aggregates",
  sync_message: "Sync messages",
  sync_contribution: "Contributions",
  execution_payload_envelope: "Payloads",
  payload_attestation: "Payload attestations",
  proposer_preferences: "Preferences",
};
const STEPS = {
  fetched: "fetched from beacon node",
  decided: "consensus reached",
  signed: "signed by this node",
  complete: "threshold reached",
  published: "published",
};
const OUTCOMES = {
  done: ["good", "succeeded"],
  part: ["poor", "partial"],
  missed: ["wrong", "missed"],
  open: ["open", "in progress"],
  unknown: ["none", "unknown"],
};
// Kinds that the node looks for in blocks.
const INCLUDED = ["proposer", "attester", "sync_message"];
// Only slots with a duty get a column, so that one validator does not leave the grid empty.
const COLUMNS_MAX = 64;
const TIME_WIDTH_PX = 90;
const REASONS_MAX = 4;

// The duty whose time line is shown; until the reader chooses one, the latest included attestation.
let chosen = null;

const keyOf = (duty) => `${duty.slot}/${duty.kind}`;
const nameOf = (duty) => `${KINDS[duty.kind]} in slot ${duty.slot}`;

fill("legend", Object.values(OUTCOMES).map(([level, text]) => state(level, text)));

onButton("grid", (key) => {
  chosen = key;
  byId("timing").open = true;
  showGrid();
});

// The charts need their width, which they only have once they are visible.
byId("timing").addEventListener("toggle", () => document.body.className === "" && showDuties());

const slotOf = (cell) => Number.parseInt(cell.value, 10);
const nearest = (cells, slot) => cells.toSorted((a, b) => Math.abs(slotOf(a) - slot) - Math.abs(slotOf(b) - slot))[0];
const cellsOf = (part) => [...(part?.querySelectorAll("button") ?? [])];

// The grid is one stop of the Tab key, and the arrow keys move in it.
byId("grid").addEventListener("keydown", (event) => {
  const { target, key } = event;
  if (!target.value) return;
  const row = target.closest(".row");
  const beside = (step) => cellsOf(row)[cellsOf(row).indexOf(target) + step];
  const moves = {
    ArrowLeft: () => beside(-1),
    ArrowRight: () => beside(1),
    ArrowUp: () => nearest(cellsOf(row.previousElementSibling), slotOf(target)),
    ArrowDown: () => nearest(cellsOf(row.nextElementSibling), slotOf(target)),
  };
  if (!moves[key]) return;
  event.preventDefault();
  const next = moves[key]();
  next?.focus();
  next?.scrollIntoView({ block: "nearest", inline: "nearest" });
  next?.click();
});

function reasonsOf(duty) {
  if (duty.cause) return [duty.cause];
  const reasons = Object.entries(duty.reasons ?? {}).map(([code, text]) => `${text} (${code})`);
  if (duty.failed_operator) reasons.push(`The consensus round was led by ${operatorName(duty.failed_operator)}.`);
  if (duty.left_out_remedy) reasons.push(duty.left_out_remedy);
  const isMissed = duty.outcome === "missed" || duty.outcome === "part";
  return isMissed && reasons.length === 0 ? ["Not published in time. The reason will be known once the duty expires."] : reasons;
}

function showDuty(duty) {
  if (!duty) return fill("duty", faint("No duties yet."));
  const steps = Object.keys(STEPS).filter((step) => duty[step] !== undefined).sort((a, b) => duty[a] - duty[b]);
  const times = [Math.min(0, duty[steps[0]]), ...steps.map((step) => duty[step])];
  const share = (ms) => `${(100 * ms) / Math.max(times.at(-1) - times[0], 1)}%`;
  const line = (step, position) => make("li", make("span", STEPS[step]),
    make("span.track", withStyle(make("i"), { left: share(times[position] - times[0]), width: share(duty[step] - times[position]) })),
    make("span.figure", `${(duty[step] / 1000).toFixed(2)} s`));
  const absent = status.peers.filter((_, position) => !duty.signers.includes(position)).map((peer) => operatorName(peer.operator));
  fill("duty",
    make("h3", `${nameOf(duty)}, at ${second(timeOf(duty.slot))}: ${duty.done} of ${duty.expected}`),
    make("ol.steps", steps.map(line)),
    duty.included > 0
      ? make("p", state(duty.included < duty.done ? "open" : "good", `${duty.included} of ${duty.done} included in slot ${duty.included_in}`))
      : duty.done > 0 && INCLUDED.includes(duty.kind) && make("p", state("open", "not included in a block yet")),
    duty.outcome === "unknown"
      && make("p", state("none", `${duty.complete === undefined ? "Peers may have signed this duty" : "Signed by the cluster"}. This node could not check the chain.`)),
    absent.length > 0 && faint(absent.length === status.peers.length ? "No node signed." : `No signature from ${absent.join(", ")}`),
    reasonsOf(duty).map((reason) => faint(sentence(reason))));
}

export function showGrid() {
  const due = status.duties.filter((duty) => duty.outcome !== "none" && duty.slot <= status.slot);
  const slots = [...new Set(due.map((duty) => duty.slot))].sort((a, b) => a - b).slice(-COLUMNS_MAX);
  const duties = due.filter((duty) => duty.slot >= slots[0]);
  const byKey = new Map(duties.map((duty) => [keyOf(duty), duty]));
  const detailed = byKey.get(chosen) ?? duties.find((duty) => duty.kind === "attester" && duty.included > 0) ?? duties[0];
  showDuty(detailed);
  if (!detailed) return fill("grid", faint("No duties since the node started."));
  const epochOf = (slot) => Math.floor(slot / status.slots_per_epoch);
  const column = (position, ...children) =>
    make(position > 0 && epochOf(slots[position]) !== epochOf(slots[position - 1]) ? "div.slot.first" : "div.slot", ...children);
  const cell = (duty) => {
    const [level, outcome] = OUTCOMES[duty.outcome];
    const title = `${KINDS[duty.kind]}, slot ${duty.slot}: ${duty.done} of ${duty.expected}`
      + `${duty.included > 0 ? `, ${duty.included} included` : ""}, ${outcome}`;
    const attributes = { class: level, title, "aria-label": title, "aria-pressed": duty === detailed, tabindex: duty === detailed ? 0 : -1 };
    return button(keyOf(duty), keyOf(duty), attributes, icon(level));
  };
  const row = ([kind, label]) => make("div.row", make("span.label", label),
    slots.map((slot, position) => column(position, byKey.has(`${slot}/${kind}`) && cell(byKey.get(`${slot}/${kind}`)))));
  const rows = Object.entries(KINDS).filter(([kind]) => duties.some((duty) => duty.kind === kind)).map(row);
  const grid = byId("grid");
  // The newest slot stays in view, unless the reader has scrolled back.
  const follows = grid.scrollLeft + grid.clientWidth >= grid.scrollWidth - 2;
  const hadFocus = grid.contains(document.activeElement);
  fill("grid", rows);
  // The focused duty may have left the grid.
  if (hadFocus && !grid.contains(document.activeElement)) byId(keyOf(detailed)).focus({ preventScroll: true });
  const every = Math.ceil(TIME_WIDTH_PX / grid.querySelector(".slot").offsetWidth);
  const hasTime = (position) => (slots.length - position + Math.floor(every / 2)) % every === 0;
  grid.append(make("div.row.times", make("span.label"),
    slots.map((slot, position) => column(position, (hasTime(position) || slots.length === 1) && make("span", second(timeOf(slot)))))));
  if (follows) grid.scrollLeft = grid.scrollWidth;
}

function showMissed() {
  const byReason = new Map();
  // Those with a reason come first: in an outage, the latest duties have none yet.
  for (const duty of status.duties.toSorted((a, b) => Boolean(b.cause ?? b.reasons) - Boolean(a.cause ?? a.reasons))) {
    const reason = reasonsOf(duty).join(" ");
    if (reason) byReason.set(reason, [...(byReason.get(reason) ?? []), duty]);
  }
  const entry = ([reason, [latest, ...others]]) => make("div.note",
    state(latest.outcome === "part" ? "poor" : "wrong", nameOf(latest), others.length > 0 && `, and ${number(others.length)} more`), faint(sentence(reason)));
  fill("missed", byReason.size > 0 ? [...byReason].slice(0, REASONS_MAX).map(entry) : status.duties.length > 0 && make("p.note", state("good", "No missed duties")));
}

// `legend` has the name and the colour of each line.
function showChart(subject, legend) {
  const figure = byId(`${subject}-chart`);
  figure.hidden = !byId("timing").open || status.duties.filter((duty) => duty.kind === "attester" && duty.signers.length > 0).length < 2;
  if (figure.hidden) return;
  const query = { of: subject, width: figure.clientWidth, utc_offset_minutes: -new Date().getTimezoneOffset(), slot: status.slot };
  const [picture, source] = [figure.querySelector("img"), `chart.svg?${new URLSearchParams(query)}`];
  if (picture.getAttribute("src") !== source) picture.src = source;
  const entry = ([label, colour]) => make("span", withStyle(make("i"), { background: `rgba(${colour})` }), label);
  figure.querySelector(".legend").replaceChildren(...legend.map(entry));
}

export function showDuties() {
  showGrid();
  showMissed();
  const shade = (opacity) => [...status.colours[0], opacity];
  showChart("steps", [["fetch", shade(1)], ["consensus", shade(0.6)], ["sign and publish", shade(0.3)]]);
  showChart("peers", status.peers.map((peer, position) => [operatorName(peer.operator), status.colours[position % status.colours.length]]));
}
