// The cluster: what needs this operator's action, the operators, and their clients.

import { NODE_LEVELS } from "./overview.js";
import {
  byId, capital, command, faint, fill, make, moment, operatorName, percent, second, sentence, sign, state, status, table, timeOf,
} from "./parts.js";

const NODE_STATES = {
  starting: "starting", disconnected: "offline", other_lock: "wrong cluster lock", silent: "not responding", unable: "unable to sign",
  beacon_node_failing: "beacon node failing", not_signing: "not signing",
};

const named = (label, operators = []) => operators.length > 0 && ` ${label} ${operatorName(operators.join(", "))}.`;
const details = (it) => (it.details ?? []).map((text) => make("p.detail", text));

export function showWaiting() {
  const forThisNode = (typed) => (status.node.is_in_fleet ? `${typed} --data-dir ${status.node.cluster}` : typed);
  const task = (level, title, lines, typed) =>
    make("div.task", sign(level), make("div", make("strong", title), lines), typed && command("code.command", forThisNode(typed)));
  const answers = (it) => [`Expires ${moment(it.expires_s)}.`, named("Approved by", it.approved), named("Declined by", it.declined),
    named("Waiting for", it.missing)];
  // This page only reads. The answer goes through the package's settings, which the node's network code cannot write.
  const withoutShell = (it) => it.hash && faint(
    "On DAppNode, verify this hash with the author, then paste the line into the Config tab. To decline, replace approve with decline.",
    command("code.hash", `approve ${it.hash}`));
  const change = (it) => task(it.waits_for_me ? "poor" : "open", capital(it.title),
    [faint(`Suggested by ${operatorName(it.author)}: `, sentence(it.state), "."), details(it), faint(answers(it)), it.waits_for_me && withoutShell(it)],
    it.waits_for_me && "phalanx approve");
  const mine = status.changes.filter((it) => it.waits_for_me).map(change);
  if (status.backup_due) mine.push(task("poor", "Backup needed", faint(sentence(status.backup_due)), "phalanx backup"));
  const others = status.changes.filter((it) => !it.waits_for_me && !it.is_closed).map(change);
  if (status.recovery) others.push(task("open", "Older backups", faint(sentence(status.recovery))));
  if (status.former_shares) others.push(task("open", "Old key shares", faint(sentence(status.former_shares))));
  byId("waiting").hidden = mine.length + others.length === 0 && !status.changes.some((it) => it.is_closed);
  byId("waiting").classList.toggle("due", mine.length > 0);
  fill("waiting",
    mine.length > 0 && [make("h2", "Action required"), mine],
    others.length > 0 && [make("h3", "Other changes"), others],
    finishedSuggestions());
}

// The list is made anew in every slot, and has to stay open if the operator has opened it.
function finishedSuggestions() {
  const finished = status.changes.filter((it) => it.is_closed);
  if (finished.length === 0) return null;
  const line = (it) => make("div.task", make("div", make("strong", capital(it.title)),
    faint(`Suggested by ${operatorName(it.author)} on ${moment(it.created_s)}: `, sentence(it.state), ".", named("Declined by", it.declined)),
    details(it)));
  const list = make("details.finished", make("summary", `Past changes (${finished.length})`), finished.toReversed().map(line));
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
      return [who, [state(NODE_LEVELS[node.state] ?? "wrong", NODE_STATES[node.state] ?? node.text), last && faint(`last signed ${second(timeOf(last.slot))}`)], make("td.figure", "–", ofMonth)];
    }
    return [who,
      [peer.trouble === "late" ? state("poor", "slow") : state("good", "online"), peer.ping_ms >= 0 && faint(`ping ${peer.ping_ms} ms`),
        peer.late > 0 && faint(`${percent(peer.late, peer.signed)} late`)],
      make("td.figure", percent(peer.signed, peer.expected), ofMonth)];
  };
  fill("peers", table(["Operator", "Status", make("th.figure", "Signed")], status.peers.map(row)));
}

export function showClients() {
  const nodes = status.beacon_nodes;
  const protocol = (status.protocol?.lines ?? []).map((line) => faint(operatorName(line)));
  byId("split").hidden = !nodes?.split.length;
  if (!nodes) {
    fill("beacon-nodes", faint("Checking the beacon nodes…"));
    return fill("exposure", faint("Waiting for operators to report their clients."), protocol);
  }
  fill("split", nodes.split.map((line) => make("p", operatorName(line))));
  const levelOf = (node) => (["down", "other_fork"].includes(node.condition) ? "wrong" : node.remedy ? "poor" : "good");
  const best = nodes.own.find((node) => node.condition === "healthy") ?? nodes.own[0];
  if (best) fill("beacon", state(levelOf(best), "Beacon node ", best.text));
  fill("beacon-nodes", make("table", table(["Beacon node", "Status", make("th.figure", "Latency")], nodes.own.map((node) => [
    [make("p", node.name), faint(`${node.role}, ${node.clients}`)],
    [state(levelOf(node), node.text), node.slots_behind > 1 && faint(`${node.slots_behind} slots behind`)],
    make("td.figure", node.latency_ms === undefined ? "–" : `${node.latency_ms} ms`),
  ]))), nodes.own.filter((node) => node.remedy).map((node) => make("p.note", sentence(`${node.name} is ${node.text}. ${node.remedy}`))));
  const { harm, unknown, lacks_second_client: lacksSecondClient, lines } = nodes.exposure;
  const level = lacksSecondClient ? "wrong" : { wrong_fork: "wrong", stop: "poor", nothing: unknown.length > 0 ? "open" : "good" }[harm];
  fill("exposure", state(level, lines.map((line) => make("p", operatorName(line)))), protocol);
}
