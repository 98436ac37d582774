// What the validators earn: sums and a chart, the latest blocks, the builders, and the losses.

import {
  amount, button, byId, capital, count, dated, denominated, explored, fact, faint, fill, largest, make, minute, moment, number, onButton,
  operatorName, percent, sentence, state, status, table, timeOf, unit, utcDay, withAttributes, withStyle,
} from "./parts.js";

const PERIODS = { today: "Today", week: "7 days", month: "30 days", all: "1 year" };
const DAYS = { today: 1, week: 7, month: 30, all: 367 };
const DAY_S = 86400;
// A chart has room for at least this many bars, so that a few do not become walls.
const BARS_MIN = 7;

let chosen = "week";

onButton("periods", (period) => {
  chosen = period;
  showEarnings();
});

function chart({ days, weeks, epochs }) {
  const isByEpoch = chosen === "today" || days.length < 3;
  const isByWeek = chosen === "all" && weeks[0]?.time < days[0]?.time;
  const bars = isByEpoch ? epochs : isByWeek ? weeks : days.slice(-DAYS[chosen]);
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
  ), { title: `${label(bar.time)}: ${amount(bar.earned_gwei)} of ${amount(bar.possible_gwei)}${isGap(bar) ? ", incomplete data" : ""}` });
  const plot = withStyle(make("div.plot", bars.map(column)), { gridTemplateColumns: `repeat(${Math.max(bars.length, BARS_MIN)}, 1fr)` });
  const caption = `${denominated(top)[1]} per ${isByEpoch ? "epoch" : isByWeek ? "week" : "day (UTC)"}`;
  return make("div.chart",
    make("div.scale", [top, bottom].map((gwei) => make("span", denominated(gwei, 0, top)[0].replace(/\.0+$|(\.\d*[1-9])0+$/, "$1")))),
    withAttributes(plot, { role: "img", "aria-label": `${caption}. Run phalanx report for the figures.` }),
    make("p.legend", make("span", caption), make("span", make("i.paid"), "earned"), make("span", make("i.lost"), "missed"),
      bars.some(isGap) && make("span", "? incomplete data")));
}

function sums(earnings) {
  const period = earnings[chosen];
  const fees = period.execution_reported_gwei + period.execution_estimated_gwei;
  const span = chosen === "today" ? " Days start at midnight UTC." : "";
  // The chain tells of a duty two epochs later, so the figures of a cluster that has stopped still look healthy.
  const isOutdated = status.verdict.state === "stopped";
  const since = Math.max(earnings.since, (Math.floor(timeOf(status.slot) / DAY_S) + 1 - DAYS[chosen]) * DAY_S);
  const [earned, earnedUnit] = denominated(period.earned_gwei);
  return [
    isOutdated && state("poor", `Figures are as of ${minute(earnings.until)} and do not include anything missed since.`),
    make("div.total", make("p", earned, " ", make("small", earnedUnit)),
      period.possible_gwei > 0 && make("span", "Reward efficiency ", make("strong", percent(period.earned_gwei, period.possible_gwei)))),
    chart(earnings),
    !isOutdated && make("dl.facts",
      fact("Attestations included", percent(period.included, period.attestations)),
      fact("Correct head votes", percent(period.correct_heads, period.heads_due)),
      fact("Blocks", period.missed_blocks > 0 ? `${number(period.blocks)} of ${number(period.blocks + period.missed_blocks)}` : number(period.blocks)),
      unit(0) === unit(1) && fact("Total", amount(period.earned_gwei + fees)),
      fact(fees > period.verified_fees_gwei ? "Execution rewards (partly unverified)" : "Execution rewards", amount(fees, 1),
        period.blocks_with_unknown_fees > 0 && faint(`Unknown for ${count(period.blocks_with_unknown_fees, "block")}`))),
    period.lost_fees_gwei > 0 && state("poor", `The fee recipient was underpaid by ${amount(period.lost_fees_gwei, 1)}.`),
    faint(since < earnings.until ? `Data from ${dated(since)} to ${dated(earnings.until)}.` : "No data for this period yet.", span,
      period.gap_epochs > 0 && ` No data for ${count(period.gap_epochs, "epoch")}.`, earnings.note && [" ", sentence(earnings.note)]),
  ];
}

function proposalRows(it, _, all) {
  const scale = largest(all.flatMap((other) => [other.consensus_gwei, other.execution_gwei]));
  const value = (gwei, layer) => (gwei === null ? "unknown" : amount(gwei, layer, scale));
  const isShort = it.fee && !["paid", "unknown"].includes(it.fee.outcome);
  const row = [
    [make("p", moment(it.time)), faint("slot ", explored("slot", it.slot))],
    [it.is_missed ? state("wrong", "missed") : isShort ? state("poor", `fees ${it.fee.outcome}`) : state("good", "proposed"),
      faint("validator ", explored("validator", it.validator), it.fee?.builder && `, built by ${it.fee.builder}`)],
    it.is_missed ? make("td.figure", "–") : make("td.figure", value(it.consensus_gwei),
      faint(`fees ${!it.is_execution_verified && it.execution_gwei !== null ? "about " : ""}${value(it.execution_gwei, 1)}`)),
  ];
  if (!it.explanation) return [row];
  return [row, make("tr", withAttributes(make("td.explanation", it.explanation.map((text) => faint(sentence(operatorName(text))))), { colspan: row.length }))];
}

const lossRow = (it, _, all) => [
  [
    make("p", `${it.since < it.time ? `${moment(it.since)} to ` : ""}${moment(it.time)}: ${it.what}`, it.validator !== null && [" of validator ", explored("validator", it.validator)]),
    faint(sentence(capital(it.why).replace(/\.?$/, ".")), it.missing.length > 0 && ` Did not sign: ${operatorName(it.missing.join(", "))}.`),
  ],
  make("td.figure", it.lost_gwei === 0 ? "–" : amount(it.lost_gwei, it.reason.startsWith("fees_") ? 1 : 0, largest(all.map((other) => other.lost_gwei)))),
];

// The builders in force, and any others that have built a block.
function showBuilders(withBlocks) {
  const names = [...new Set([...Object.keys(status.builders), ...withBlocks.map((it) => it.name)])];
  byId("builders").hidden = names.length === 0;

  const value = (gwei) => make("td.figure", gwei > 0 ? amount(gwei, 1, 1e5) : "–");
  const row = (name) => {
    const it = withBlocks.find((other) => other.name === name) ?? { blocks: 0 };
    const trust = status.builders[name];
    const listing = !Object.hasOwn(status.builders, name) ? "not listed" : trust > 0 ? `trusted for ${amount(trust, 1)}` : "listed, promises do not count";
    return [
      [make("p", name), faint(listing), it.broken_promises > 0 && state("poor", `${number(it.broken_promises)} of ${count(it.promises, "promise")} broken`),
        it.unchecked_promises > 0 && faint(`${count(it.unchecked_promises, "promise")} not checked`)],
      make("td.figure", number(it.blocks)), value(it.staked_gwei), value(it.promised_gwei), value(it.promise_paid_gwei),
    ];
  };
  const figures = ["Blocks", "Paid from stake", "Promised", "Paid of that"].map((name) => make("th.figure", name));
  fill("builder-list", table(["Builder", ...figures], names.map(row)));
}

export function showEarnings() {
  const { earnings } = status;
  const isKnown = Number.isInteger(earnings?.since);
  const choice = ([period, name]) => button(`period-${period}`, period, { "aria-pressed": period === chosen }, name);
  fill("periods", isKnown && Object.entries(PERIODS).map(choice));
  fill("earned", isKnown ? sums(earnings) : faint(sentence(earnings?.note ?? "No earnings yet. Rewards appear about two epochs after each duty.")));
  const list = (head, rows, none) => (rows?.length > 0 ? make("table", table(head, rows)) : faint(isKnown ? none : "No data yet."));
  fill("proposals", list(["Time", "Outcome", make("th.figure", "Reward")], earnings?.proposals.flatMap(proposalRows),
    "No proposals yet. Proposers are chosen at random, so this can take months."));
  fill("losses", list(["Duty and cause", make("th.figure", "Lost")], earnings?.causes.map(lossRow), "No missed rewards."),
    earnings?.more_causes > 0 && faint(sentence(`${count(earnings.more_causes, "earlier cause")} not shown. Run \`phalanx report\` for all.`)));
  showBuilders(earnings?.builders ?? []);
}
