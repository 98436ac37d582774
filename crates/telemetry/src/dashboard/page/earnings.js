// What the validators earn: sums and a chart, the latest blocks, and the latest losses.

import {
  amount, button, capital, coins, count, explored, fact, faint, fill, make, minute, moment, number, onButton, percent, sentence, state,
  status, table, unit, utcDay, withAttributes, withStyle,
} from "./parts.js";

const PERIODS = { today: "Today", week: "7 days", month: "30 days", all: "All" };
const DAY_S = 86400;
// A chart has room for at least this many bars, so that a few do not become walls.
const BARS_MIN = 7;

let chosen = "week";

onButton("periods", (period) => {
  chosen = period;
  showEarnings();
});

function chart({ days, epochs }) {
  const isByEpoch = chosen === "today" || days.length < 3;
  const bars = isByEpoch ? epochs : days.slice(chosen === "week" ? -7 : 0);
  if (bars.length === 0) return null;
  const label = isByEpoch ? minute : utcDay;
  const highest = Math.max(10, ...bars.map((bar) => Math.max(bar.possible_gwei, bar.earned_gwei)));
  const step = 10 ** Math.floor(Math.log10(highest) - 1);
  const top = Math.ceil(highest / step) * step;
  const bottom = Math.min(0, ...bars.map((bar) => bar.earned_gwei));
  const height = (gwei) => `${(100 * gwei) / (top - bottom)}%`;
  const block = (kind, from, to) => withStyle(make(`i.${kind}`), { bottom: height(from - bottom), height: height(to - from) });
  const isGap = (bar) => bar.is_gap || bar.gap_epochs > 0;
  const every = Math.ceil(Math.max(bars.length, BARS_MIN) / 4);
  const column = (bar, position) => withAttributes(make("div",
    block("lost", 0, Math.max(bar.possible_gwei, 0)),
    bar.earned_gwei < 0 ? block("lost", bar.earned_gwei, 0) : block("paid", 0, bar.earned_gwei),
    bottom < 0 && block("zero", 0, 0),
    isGap(bar) && make("b", "?"),
    position % every === Math.floor((every - 1) / 2) % bars.length && make("span", label(bar.time)),
  ), { title: `${label(bar.time)}: ${amount(bar.earned_gwei)} of ${amount(bar.possible_gwei)}${isGap(bar) ? ", not all is known" : ""}` });
  const plot = withStyle(make("div.plot", bars.map(column)), { gridTemplateColumns: `repeat(${Math.max(bars.length, BARS_MIN)}, 1fr)` });
  const caption = `${unit()} by ${isByEpoch ? "epoch" : "day (UTC)"}`;
  return make("div.chart",
    make("div.scale", [top, bottom].map((gwei) => make("span", coins(gwei).replace(/\.0+$|(\.\d*[1-9])0+$/, "$1")))),
    withAttributes(plot, { role: "img", "aria-label": `${caption}. phalanx report has the figures.` }),
    make("p.legend", make("span", caption), make("span", make("i.paid"), "earned"), make("span", make("i.lost"), "lost"),
      bars.some(isGap) && make("span", "? not all is known")));
}

// Each validator has one attestation an epoch, so their number weighs the stake over the period, however many came or went.
function yearlyRate(period) {
  const { stages, balance_gwei: balance } = status.stake;
  const epochS = (status.slots_per_epoch * status.slot_ms) / 1000;
  const earning = (stages.active ?? 0) + (stages.exiting ?? 0);
  const hasIdleStake = ["underpaid", "activating", "slashed", "exited"].some((stage) => stages[stage] > 0);
  if (period.known_epochs * epochS < DAY_S || earning === 0 || hasIdleStake || period.attestations === 0) return null;
  return ` · about ${percent((period.earned_gwei * 365 * DAY_S) / epochS, (period.attestations * balance) / earning)} a year`;
}

function sums(earnings) {
  const period = earnings[chosen];
  const fees = period.execution_reported_gwei + period.execution_estimated_gwei;
  const areFeesUnknown = period.blocks > 0 && fees === 0 && period.lost_fees_gwei === 0;
  const span = chosen === "today" ? " Days are those of UTC." : "";
  // The chain tells of a duty two epochs later, so the figures of a cluster that has stopped still look healthy.
  const isOutdated = status.verdict.state === "stopped";
  return [
    isOutdated && state("poor", `These figures end at ${minute(earnings.until)}, and lack what has been missed since.`),
    make("div.total", make("p", coins(period.earned_gwei), " ", make("small", unit())),
      period.possible_gwei > 0 && make("span", make("strong", percent(period.earned_gwei, period.possible_gwei)), " of the possible", yearlyRate(period))),
    chart(earnings),
    !isOutdated && make("dl.facts",
      fact("Attestations included", percent(period.included, period.attestations)),
      fact("Correct heads", percent(period.correct_heads, period.heads_due)),
      fact("Blocks", period.missed_blocks > 0 ? `${number(period.blocks)} of ${number(period.blocks + period.missed_blocks)}` : number(period.blocks)),
      fact(fees > period.verified_fees_gwei ? "Fees on top, not all verified" : "Fees on top", areFeesUnknown ? "unknown" : amount(fees, 1))),
    period.lost_fees_gwei > 0 && state("poor", `Blocks have paid the fee recipient ${amount(period.lost_fees_gwei, 1)} too little.`),
    faint(`The history runs from ${moment(earnings.since)} to ${moment(earnings.until)}.${span}`,
      period.gap_epochs > 0 && ` The sums lack ${count(period.gap_epochs, "epoch")}.`, earnings.note && [" ", sentence(earnings.note)]),
  ];
}

/** The steps that a missed block has reached, and the first one that it has not. */
function blockSteps(steps) {
  const all = [["requested", steps.requested_ms], ["built", steps.built_ms], ["agreed on", steps.decided_ms],
    ["signed", steps.complete_ms], ["published", steps.published_ms]];
  const shown = all.slice(0, all.findLastIndex(([, ms]) => ms !== null) + 2);
  return shown.map(([step, ms]) => (ms === null ? `not ${step}` : `${step} at ${(ms / 1000).toFixed(2)} s`)).join(", ");
}

function proposalRow(it) {
  const value = (gwei, layer) => (gwei === null ? "unknown" : amount(gwei, layer));
  return [
    [make("p", moment(it.time)), faint("slot ", explored("slot", it.slot)), it.is_missed && it.steps && faint(blockSteps(it.steps))],
    [state(it.is_missed ? "wrong" : "good", it.is_missed ? "missed" : "proposed"), faint("validator ", explored("validator", it.validator))],
    it.is_missed ? make("td.figure", "–") : make("td.figure", value(it.consensus_gwei),
      faint(`fees ${!it.is_execution_verified && it.execution_gwei !== null ? "about " : ""}${value(it.execution_gwei, 1)}`)),
  ];
}

const lossRow = (it) => [
  [
    make("p", `${it.since < it.time ? `${moment(it.since)} to ` : ""}${moment(it.time)}: ${it.what}`, it.validator !== null && [" of validator ", explored("validator", it.validator)]),
    faint(capital(it.why).replace(/\.?$/, "."), it.missing.length > 0 && ` Missing: ${it.missing.join(", ")}.`),
  ],
  make("td.figure", it.lost_gwei === 0 ? "–" : amount(it.lost_gwei, it.reason.startsWith("fees_") ? 1 : 0)),
];

export function showEarnings() {
  const { earnings } = status;
  const isKnown = Number.isInteger(earnings?.since);
  const choice = ([period, name]) => button(`period-${period}`, period, { "aria-pressed": period === chosen }, name);
  fill("periods", isKnown && Object.entries(PERIODS).map(choice));
  fill("earned", isKnown ? sums(earnings) : make("div.empty", make("strong", "No earnings are known yet"),
    faint(sentence(earnings?.note ?? "The chain tells what a validator has earned about two epochs after its duty."))));
  const list = (head, rows, none) => (rows?.length > 0 ? make("table", table(head, rows))
    : make("div.empty", faint(isKnown ? none : "They appear with the first earnings.")));
  fill("proposals", list(["Time", "Outcome", make("th.figure", "Reward")], earnings?.proposals.map(proposalRow),
    "No block is recorded yet. The chain draws its proposers by lot, so a validator may wait for months."));
  fill("losses", list(["What and why", make("th.figure", "Lost")], earnings?.causes.map(lossRow), "No loss is recorded."));
}
