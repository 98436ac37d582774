// The cluster: its verdict, what waits for this operator, the operators, and their clients.

import {
  byId, capital, faint, fill, icon, make, moment, percent, second, sentence, sign, state, status, table, timeOf, withAttributes,
} from "./parts.js";

const NODE_LEVELS = { able: "good", starting: "open" };

export function showVerdict({ level, state: doing, title, facts = [], margin, nodes, troubles = [], tasks = [] }) {
  // A wait that ends by itself is no warning.
  const isCalm = level === "poor" && troubles.length === 0 && (doing !== "working" || margin.starting > 0);
  const shown = isCalm ? "open" : level;
  byId("state").className = shown;
  document.title = [status?.node.cluster, title, "Phalanx"].filter(Boolean).join(" – ");
  fill("sign", sign(shown));
  fill("verdict", title);
  fill("facts", facts.filter((fact) => fact !== margin?.text).map((fact) => make("li", sentence(fact))));
  // Approvals and the backup have their own panel.
  const otherTasks = tasks.filter((task) => task.key !== "approval" && task.key !== "backup");
  const findings = [...troubles, ...otherTasks].filter((finding) => !finding.is_symptom);
  const advice = (finding) => make("p", sentence(`${finding.cause} ${finding.consequence}`), " ", make("strong", sentence(finding.step)));
  fill("advice", findings.map(advice), isCalm && tasks.length === 0 && make("p", "Nothing to do."));
  if (!margin) return fill("margin");
  const shield = (node, position) => {
    const itsLevel = NODE_LEVELS[node.state] ?? "wrong";
    const made = make(`span.shield.${itsLevel}`, icon(itsLevel), make("small", String(position)));
    return withAttributes(made, { role: "img", title: `${node.operator} ${node.text}` });
  };
  fill("margin", make("div", nodes.map(shield)),
    make("p", margin.text === title ? `${margin.needed} are needed` : margin.text));
}

export function showWaiting() {
  const forThisNode = (command) => (status.node.is_in_fleet ? `${command} --data-dir ${status.node.cluster}` : command);
  const task = (level, title, lines, command) =>
    make("div.task", sign(level), make("div", make("strong", title), lines), command && make("code.command", forThisNode(command)));
  const answers = (it) => [
    `It expires on ${moment(it.expires_s)}.`,
    it.approved.length > 0 && ` Approved: ${it.approved.join(", ")}.`,
    it.missing.length > 0 && ` No answer yet: ${it.missing.join(", ")}.`,
  ];
  const details = (it) => (it.details ?? []).map((text) => make("p.detail", text));
  // This page only reads. The answer goes through the package's settings, which the node's network code cannot write.
  const withoutShell = (it) => it.hash && faint(
    "On DAppNode, compare this hash with the author, and write this into the Config tab. To refuse, write decline in place of approve.",
    make("code.hash", `approve ${it.hash}`));
  const change = (it) => task(it.waits_for_me ? "poor" : "open", capital(it.title),
    [faint(`Suggested by ${it.author}: `, sentence(it.state), "."), details(it), faint(answers(it)), it.waits_for_me && withoutShell(it)],
    it.waits_for_me && "phalanx approve");
  const mine = status.changes.filter((it) => it.waits_for_me).map(change);
  if (status.backup_due) mine.push(task("poor", "A backup is due", faint(sentence(status.backup_due)), "phalanx backup"));
  const others = status.changes.filter((it) => !it.waits_for_me && !it.is_closed).map(change);
  if (status.recovery) others.push(task("open", "Older backups", faint(sentence(status.recovery))));
  if (status.former_shares) others.push(task("open", "Former key shares", faint(sentence(status.former_shares))));
  // "Nothing waits for you" would contradict the advice above it.
  byId("waiting").hidden = mine.length + others.length === 0 && status.verdict.advice.length > 0;
  byId("waiting").classList.toggle("due", mine.length > 0);
  fill("waiting",
    mine.length > 0 ? [make("h2", "Waiting for you"), mine] : status.verdict.advice.length === 0 && state("none", "Nothing waits for you."),
    others.length > 0 && [make("h3", "Other changes"), others],
    finishedSuggestions());
}

// The list is made anew in every slot, and has to stay open if the operator has opened it.
function finishedSuggestions() {
  const finished = status.changes.filter((it) => it.is_closed);
  if (finished.length === 0) return null;
  const line = (it) => faint(`${it.author} suggested to ${it.title}: `, sentence(it.state), ".");
  const list = make("details.finished", make("summary", `Finished suggestions (${finished.length})`), finished.map(line));
  list.open = byId("waiting").querySelector("details.finished")?.open ?? false;
  return list;
}

export function showOperators() {
  const row = (peer, position) => {
    const node = status.verdict.nodes[position];
    // The number stays in front, since a node may take the nickname of another.
    const [, name = peer.operator, label] = /^operator \d+ \((.+?)(?:, (.+))?\)$/.exec(peer.operator) ?? [];
    const clients = status.beacon_nodes?.operators[position]?.clients ?? [];
    const who = make("div.who", make("span.number", String(position)), make("div",
      make("p", make("strong", name), " ", make("span.faint", label), " ", peer.is_me && make("span.tag", "you")),
      faint(make("span", peer.program ?? "version unknown"), " ", make("span", clients.join(", ") || "clients unknown"))));
    const month = status.earnings?.operators.find((it) => it.position === position);
    const ofMonth = month?.attestations > 0 && faint(`${percent(month.signed, month.attestations)} in 30\u00a0days`);
    // What a node signed just before it failed says nothing about now.
    if (node.state !== "able") {
      const last = status.duties.find((duty) => duty.signers.includes(position));
      return [who, [state(NODE_LEVELS[node.state] ?? "wrong", node.text.replace(/^is /, "")), last && faint(`last signed ${second(timeOf(last.slot))}`)], make("td.figure", "–", ofMonth)];
    }
    return [who,
      [peer.trouble ? state("poor", peer.trouble) : state("good", "working"), peer.late > 0 && faint(`${percent(peer.late, peer.signed)} late`)],
      make("td.figure", percent(peer.signed, peer.expected), ofMonth)];
  };
  fill("peers", table(["Operator", "State", make("th.figure", "Signed")], status.peers.map(row)));
}

export function showNext() {
  const { lines, quiet_slots: quietSlots } = status.next;
  if (!status.verdict.is_working) return fill("next", faint(lines.join(". "), "."));
  // The last line is the one about a restart.
  const restart = lines.at(-1);
  let level = "none";
  if (/do not restart/i.test(restart)) level = "poor";
  else if (quietSlots > 0 && status.verdict.level === "good") level = "good";
  fill("next", state(level, make("strong", restart)), faint(lines.slice(0, -1).join(". "), "."));
}

export function showClients() {
  const nodes = status.beacon_nodes;
  const protocol = (status.protocol?.lines ?? []).map((line) => faint(line));
  byId("split").hidden = !nodes?.split.length;
  if (!nodes) {
    fill("beacon-nodes", faint("The node looks at its beacon nodes within a slot of its start."));
    return fill("exposure", faint("No operator has told its clients yet."), protocol);
  }
  fill("split", nodes.split.map((line) => make("p", line)));
  const levelOf = (node) => (["down", "other_fork"].includes(node.condition) ? "wrong" : node.remedy ? "poor" : "good");
  const best = nodes.own.find((node) => node.condition === "healthy") ?? nodes.own[0];
  if (best) fill("beacon", state(levelOf(best), "Beacon node ", best.text));
  fill("beacon-nodes", make("table", table(["Beacon node", "State", make("th.figure", "Latency")], nodes.own.map((node) => [
    [make("p", node.name), faint(`${node.role}, ${node.clients}`)],
    [state(levelOf(node), node.text), node.slots_behind > 1 && faint(`${node.slots_behind} slots behind`)],
    make("td.figure", node.latency_ms === undefined ? "–" : `${node.latency_ms} ms`),
  ]))), nodes.own.filter((node) => node.remedy).map((node) => make("p.note", `${node.name} is ${node.text}. ${node.remedy}`)));
  const { harm, unknown, lacks_second_client: lacksSecondClient, lines } = nodes.exposure;
  const level = lacksSecondClient ? "wrong" : { wrong_fork: "wrong", stop: "poor", nothing: unknown.length > 0 ? "open" : "good" }[harm];
  fill("exposure", state(level, lines.map((line) => make("p", line))), protocol);
}
