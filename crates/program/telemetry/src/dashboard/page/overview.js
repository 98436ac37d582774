// The top of the page: the banner with its problems, the key figures, and the last day's attestations.

import {
  byId, count, duration, fact, faint, fill, icon, make, minute, moment, number, percent, sentence, sign, state, status, timeOf,
  withAttributes,
} from "./parts.js";

export const NODE_LEVELS = { able: "good", starting: "open" };
const SEVERITIES = { fail: "wrong", warn: "poor", wait: "open", todo: "poor" };
const GLOAS_LEVELS = { ready: "good", untested: "none", not_ready: "poor" };
const CELLS = { included: "included", late: "late or wrong vote", missed: "missed", unknown: "unknown" };
const DAY_S = 86400;

function problem({ severity, cause, consequence, since_s: since, help }) {
  const time = since && (timeOf(status.slot) - since < DAY_S ? minute : moment)(since);
  return make("li", sign(SEVERITIES[severity]), make("p",
    sentence([cause, consequence].filter(Boolean).join(" ")), time && make("span.since", ` Since ${time}.`), " ",
    help && make("strong", sentence(help))));
}

export function showBanner(level, { headline, problems }, nodes = []) {
  byId("state").className = level;
  document.title = [status?.node.cluster, headline, "Phalanx"].filter(Boolean).join(" – ");
  fill("sign", sign(level));
  fill("verdict", headline);
  // Approvals and the backup have their own panel.
  fill("problems", problems.filter(({ key }) => key !== "approval" && key !== "backup").map(problem));

  const shield = (node, position) => {
    const itsLevel = NODE_LEVELS[node.state] ?? "wrong";
    const made = make(`span.shield.${itsLevel}`, icon(itsLevel), make("small", String(position)));
    return withAttributes(made, { role: "img", title: `${node.operator} ${node.text}` });
  };
  fill("margin", nodes.map(shield));
}

function bannerLevel({ level, state: doing, troubles, margin, is_earning: isEarning }) {
  // A wait that ends without help is no warning.
  if (level === "poor" && troubles.length === 0 && (doing !== "working" || margin.starting > 0)) return "open";
  // Red is for lost duties and endangered stake, and the peers may be covering for this node.
  const isCovered = isEarning && margin.able >= margin.needed && troubles.every((it) => it.level !== "wrong" || it.key === "not_ready");
  return level === "wrong" && isCovered ? "poor" : level;
}

const until = (slot) => duration(((Number(slot) - status.slot) * status.slot_ms) / 1000);

function nextDuty({ attestation, proposals, sync_members: members }) {
  return [
    attestation ? `Attestation in ${until(attestation)}` : "–",
    faint(proposals.length > 0 ? `Proposal in ${until(proposals[0][0])}` : "No upcoming proposals",
      members > 0 && `, ${number(members)} in the sync committee`),
  ];
}

function restartAdvice({ restart, quiet_slots: quiet }) {
  if (restart === "stops") return [state("poor", "Do not restart"), faint("The cluster would stop")];
  const window = quiet > 0 && until(status.slot + quiet);
  if (restart === "always_stops") return [state("none", "Stops the cluster"), faint(window ? `No duty due for ${window}` : "May miss a duty")];
  return window ? state("good", `Safe for ${window}`) : state("none", "May miss a duty");
}

// Each validator attests once per epoch, so the number of attestations weights the stake over time, however many validators came or went.
function consensusApr(period) {
  const { stages, balance_gwei: balance } = status.stake;
  const epochS = (status.slots_per_epoch * status.slot_ms) / 1000;
  const earning = (stages.active ?? 0) + (stages.exiting ?? 0);
  const hasIdleStake = ["underpaid", "activating", "slashed", "exited"].some((stage) => stages[stage] > 0);
  if (!period || period.known_epochs * epochS < 7 * DAY_S || earning === 0 || hasIdleStake || period.attestations === 0) return null;
  return fact("Consensus APR", percent((period.earned_gwei * 365 * DAY_S) / epochS, (period.attestations * balance) / earning, 2),
    faint(`Last ${duration(period.known_epochs * epochS)}`));
}

function showTiles(day) {
  const { verdict, next, earnings } = status;
  const sum = (column) => day.attestations.reduce((total, counts) => total + (counts?.[column] ?? 0), 0);
  fill("tiles",
    sum(0) > 0 && fact("Attestations, last 24 h", `${number(sum(1))} of ${number(sum(0))}`,
      day.possible_gwei > 0 && faint(`Reward efficiency ${percent(day.earned_gwei, day.possible_gwei)}`)),
    consensusApr(earnings?.month),
    fact("Next duty", nextDuty(next)),
    next.restart && fact("Restart", restartAdvice(next)),
    fact("Gloas fork", make("span.small", state(GLOAS_LEVELS[verdict.gloas], verdict.gloas_text))));
}

// The chain reports rewards two epochs late. Until then, this node's own view of the duties fills in.
function recentCounts(epoch) {
  const duties = status.duties.filter((duty) => duty.kind === "attester" && Math.floor(duty.slot / status.slots_per_epoch) === epoch);
  const sum = (value) => duties.reduce((total, duty) => total + value(duty), 0);
  const isLost = (duty) => duty.outcome === "missed" || duty.outcome === "part";
  const missed = sum((duty) => (isLost(duty) ? duty.expected - duty.done : 0) + (duty.left_out ?? 0));
  const included = sum((duty) => duty.included ?? 0);
  return included + missed > 0 ? [included + missed, included, 0] : null;
}

function cell(counts, epoch) {
  const time = moment(timeOf(epoch * status.slots_per_epoch));
  if (!counts || counts[0] === 0) return withAttributes(make("i.unknown"), { title: `Epoch ${epoch}, ${time}: ${counts ? "none due" : "unknown"}` });

  // With many validators, nearly every epoch has a stray loss. So a cell shows the share of each outcome.
  const [due, included, late] = counts;
  const part = (kind, many) => {
    const made = many > 0 && make(`b.${kind}`);
    if (made) made.style.flexGrow = many;
    return made;
  };
  return withAttributes(make("i", part("missed", due - included), part("late", late), part("included", included - late)),
    { title: `Epoch ${epoch}, ${time}: ${number(included)} of ${number(due)} included${late > 0 ? `, ${number(late)} ${CELLS.late}` : ""}` });
}

function showStrip(day) {
  const length = Math.min(1080, Math.max(1, Math.floor((DAY_S * 1000) / (status.slots_per_epoch * status.slot_ms))));
  const countsOf = (epoch) => day.attestations[epoch - day.first_epoch] ?? recentCounts(epoch);
  const epochs = Array.from({ length }, (_, position) => status.epoch - length + 1 + position);
  const all = epochs.map((epoch) => (epoch >= 0 ? countsOf(epoch) : null));
  const known = all.filter((counts) => counts?.[0] > 0);

  byId("day").hidden = known.length === 0;
  const label = `Attestations by epoch: ${count(known.filter(([due, included]) => included < due).length, "epoch")} with a miss`;
  fill("day",
    withAttributes(make("div.strip", all.map((counts, position) => (epochs[position] >= 0 ? cell(counts, epochs[position]) : make("i.unknown")))),
      { role: "img", "aria-label": label }),
    make("p.legend", make("span", `${duration((length * status.slots_per_epoch * status.slot_ms) / 1000, "hour")} ago`),
      make("span.keys", Object.entries(CELLS).map(([kind, text]) => make("span", make(`i.${kind}`), text))), make("span", "now")));
}

export function showOverview() {
  const day = status.earnings?.last_day ?? { first_epoch: 0, attestations: [] };
  showBanner(bannerLevel(status.verdict), status.banner, status.verdict.nodes);
  showTiles(day);
  showStrip(day);
}
