// The top of the page: the banner with its problems, the key figures, and the last day's attestations.

import {
  byId, count, duration, explored, fact, faint, fill, icon, make, minute, moment, number, percent, sentence, sign, state, status,
  timeOf, withAttributes, withStyle,
} from "./parts.js";

export const NODE_LEVELS = { able: "good", starting: "open" };
const SEVERITIES = { fail: "wrong", warn: "poor", wait: "open", todo: "poor" };
const FORK_LEVELS = { ready: "good", untested: "none", not_ready: "poor" };
const CELLS = { included: "included", late: "late or wrong vote", missed: "missed", unknown: "unknown" };
const DAY_S = 86400;
// A narrower cell of the strip can fall between two pixels, so epochs then share a cell.
const CELL_PX_MIN = 1.5;

// The strip's cells as text, and an epoch of the one that the reader has chosen.
let described = [];
let chosenEpoch = null;

byId("epoch").addEventListener("input", ({ target }) => choose(target.valueAsNumber));
byId("epoch").addEventListener("pointermove", ({ target, offsetX }) => choose(Math.floor((described.length * offsetX) / target.clientWidth)));

function choose(position) {
  chosenEpoch = (described[position] ?? described.at(-1)).first;
  showChosen();
}

function showChosen() {
  const position = Math.max(0, described.findLastIndex((cell) => cell.first <= chosenEpoch));
  const { text } = described[position];
  byId("epoch").value = position;
  byId("epoch").ariaValueText = text;
  fill("epoch-details", text);
}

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
  const [first, ...others] = [["Attestation", attestation], ["Proposal", proposals[0]?.[0]]]
    .filter(([, slot]) => slot !== undefined).sort(([, a], [, b]) => a - b).map(([name, slot]) => `${name} in ${until(slot)}`);
  const notes = [...others, proposals.length === 0 && "No upcoming proposals", members > 0 && `${number(members)} in the sync committee`];
  return [first ?? "–", faint(notes.filter(Boolean).join(", "))];
}

function restartAdvice({ restart, quiet_slots: quiet, is_idle: isIdle }) {
  if (isIdle) return [state("good", "Safe"), faint("No validator has duties")];
  if (restart === "stops") return [state("poor", "Do not restart"), faint("The cluster would stop")];
  const window = quiet > 0 && until(status.slot + quiet);
  if (restart === "always_stops") return [state("none", "Stops the cluster"), faint(window ? `No duty due for ${window}` : "May miss a duty")];
  return window ? state("good", `Safe for ${window}`) : state("none", "May miss a duty");
}

const missedBlocks = ([latest, ...others] = []) => latest !== undefined && fact("Missed blocks, last 24 h",
  state("wrong", number(others.length + 1)), faint(`Latest at ${minute(timeOf(latest))}, slot `, explored("slot", latest)));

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
    missedBlocks(day.missed_blocks),
    consensusApr(earnings?.month),
    fact("Next duty", nextDuty(next)),
    next.restart && fact("Restart", restartAdvice(next)),
    status.pq_keys && fact("Post-quantum keys", make("span.small", status.pq_keys.text)),
    fact(forkLabel(verdict.fork), make("span.small", state(FORK_LEVELS[verdict.gloas], verdict.gloas_text)),
      verdict.gloas_help && faint(sentence(verdict.gloas_help))));
}

function forkLabel(name) {
  return `${name.charAt(0).toUpperCase()}${name.slice(1).replaceAll("_", " ")} fork`;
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

// `all` has the counts of the cell's epochs, from `first` on.
function cellOf(first, all) {
  const known = all.filter(Boolean);
  const [due, included, late] = [0, 1, 2].map((column) => known.reduce((total, counts) => total + counts[column], 0));
  const epochs = all.length > 1 ? `Epochs ${first} to ${first + all.length - 1}` : `Epoch ${first}`;
  const outcome = due === 0 ? (known.length > 0 ? "none due" : "unknown")
    : `${number(included)} of ${number(due)} included${late > 0 ? `, ${number(late)} ${CELLS.late}` : ""}`;
  const text = first + all.length > 0 ? `${epochs}, ${moment(timeOf(first * status.slots_per_epoch))}: ${outcome}` : "Before genesis";

  // With many validators, nearly every epoch has a stray loss. So a cell shows the share of each outcome.
  const part = (kind, many) => many > 0 && withStyle(make(`b.${kind}`), { flexGrow: many });
  const shown = due === 0 ? make("i.unknown") : make("i", part("missed", due - included), part("late", late), part("included", included - late));
  return { first, text, shown };
}

const lastDay = () => status.earnings?.last_day ?? { first_epoch: 0, attestations: [] };

export function showStrip() {
  const day = lastDay();
  const length = Math.min(1080, Math.max(1, Math.floor((DAY_S * 1000) / (status.slots_per_epoch * status.slot_ms))));
  const first = status.epoch - length + 1;
  const all = Array.from({ length }, (_, position) => day.attestations[first + position - day.first_epoch] ?? recentCounts(first + position));
  const known = all.filter((counts) => counts?.[0] > 0);
  byId("day").hidden = known.length === 0;
  if (byId("strip").clientWidth === 0) return;

  const size = Math.ceil((length * CELL_PX_MIN) / byId("strip").clientWidth);
  // A cell begins at a multiple of its size, so that it keeps its epochs as time passes.
  const cells = Map.groupBy(all, (_, position) => Math.floor((first + position) / size));
  described = [...cells].map(([cell, counts]) => cellOf(Math.max(cell * size, first), counts));
  fill("strip", described.map(({ shown }) => shown));
  fill("day-legend", make("span", `${duration((length * status.slots_per_epoch * status.slot_ms) / 1000, "hour")} ago`),
    make("span.keys", Object.entries(CELLS).map(([kind, text]) => make("span", make(`i.${kind}`), text))), make("span", "now"));

  const misses = count(known.filter(([due, included]) => included < due).length, "epoch");
  withAttributes(byId("epoch"), { max: described.length - 1, "aria-label": `Attestations by epoch: ${misses} with a miss` });
  if (chosenEpoch === null) byId("epoch").value = described.length - 1;
  else showChosen();
}

export function showOverview() {
  showBanner(bannerLevel(status.verdict), status.banner, status.verdict.nodes);
  showTiles(lastDay());
  showStrip();
}
