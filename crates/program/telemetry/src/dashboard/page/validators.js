// The validators: their summary, and the page of them that the node has searched and sorted.

import {
  amount, button, byId, count, explored, fact, faint, fill, icon, largest, make, moment, number, onButton, percent, state, status, table,
  withAttributes,
} from "./parts.js";

const LEVELS = { active: "good", slashed: "wrong", unpaid: "poor", underpaid: "poor", exited: "none", withdrawn: "none" };
const STAGES = { unpaid: "awaiting deposit", underpaid: "partially deposited", queued: "in the deposit queue", activating: "pending activation" };
const CREDENTIALS = {
  bls: "0x00: no withdrawals until an address is set",
  execution: "0x01: rewards are withdrawn automatically",
  compounding: "0x02: rewards compound",
};
const TIMEOUT_MS = 6000;

const wanted = { search: "", stage: "", sort: "index", descending: false, page: 0 };
// The node's latest response, and the number of the latest request: responses may overtake each other.
let page = null;
let requests = 0;
// What the page was loaded for. Validators and earnings change once an epoch.
let loadedFor = "";
// The key of the validator whose details are shown.
let opened = null;

// The latest request for the list, which moves the sections below it.
export let validatorsShown = Promise.resolve();

function want(change) {
  Object.assign(wanted, { page: 0 }, change);
  showStages();
  load();
}

byId("search").addEventListener("input", ({ target }) => want({ search: target.value }));
onButton("stages", (stage) => want({ stage }));
onButton("pages", (to) => want({ page: Number(to) }));
onButton("list", (value) => {
  if (!value.startsWith("0x")) return want({ sort: value, descending: wanted.sort === value && !wanted.descending });
  opened = opened === value ? null : value;
  showPage();
});

async function load() {
  const request = ++requests;
  const query = new URLSearchParams(Object.entries(wanted).filter(([, value]) => value !== ""));
  const received = await fetch(`validators.json?${query}`, { signal: AbortSignal.timeout(TIMEOUT_MS) })
    .then((response) => (response.ok ? response.json() : null)).catch(() => null);
  if (request !== requests) return;
  page = received ?? page;
  if (received) return showPage();
  loadedFor = "";
  fill("found", "Failed to load the validator list. Retrying…");
}

const short = (hex) => `${hex.slice(0, 8)}…${hex.slice(-6)}`;
const address = (hex, text = hex) => (hex ? make("span.hex", explored("address", hex, text)) : state("poor", "no address"));
const labelOf = (stage) => STAGES[stage] ?? stage;

// An active validator must not look healthy while the cluster is down.
const isMissingDuties = (stage) => stage === "active" && status.verdict.is_earning === false && status.verdict.state === "stopped";
const levelOf = (stage) => (isMissingDuties(stage) ? "wrong" : LEVELS[stage] ?? "open");
const stageOf = (stage) => state(levelOf(stage), isMissingDuties(stage) ? "active, not attesting" : labelOf(stage));

function nextOf({ next }) {
  if (!next) return null;
  return faint(`next: ${labelOf(next.stage)}`, next.time !== null && ` ${next.is_fixed ? "from" : "around"} ${moment(next.time)}`);
}

function detailsOf(it) {
  return make("dl.facts.details",
    fact("Public key", make("span.hex", explored("validator", it.public_key))),
    fact("Withdrawal address", address(it.withdrawal_address), faint(CREDENTIALS[it.credentials]),
      it.consolidates_into !== null && faint("Consolidating into validator ", explored("validator", it.consolidates_into), ".")),
    fact("Fee recipient", address(it.fee_recipient)),
    it.month && fact("Earned in 30 days", `${amount(it.month.earned_gwei)} of ${amount(it.month.possible_gwei)}`),
    it.month && fact("Duties in 30 days", `${number(it.month.included)} of ${count(it.month.attestations, "attestation")} included, `,
      `${number(it.month.blocks)} of ${count(it.month.blocks + it.month.missed_blocks, "block")}`));
}

function rowsOf(it, _, all) {
  const isOpen = opened === it.public_key;
  const attributes = { "aria-expanded": isOpen, "aria-label": `Details of validator ${it.index ?? short(it.public_key)}` };
  const row = [
    make("div.who", button(`open-${it.public_key}`, it.public_key, attributes, icon("more")),
      make("strong", it.index === null ? "–" : explored("validator", it.index)), make("span.hex.faint.wide", short(it.public_key))),
    [stageOf(it.stage), nextOf(it)],
    make("td.figure", amount(it.balance_gwei, 0, largest(all.map((other) => other.balance_gwei))),
      it.queued_gwei > 0 && faint(`${amount(it.queued_gwei)} queued`)),
    make("td.figure.medium", it.month ? amount(it.month.earned_gwei, 0, largest(all.map((other) => other.month?.earned_gwei))) : "–"),
    make("td.figure.medium", it.month ? percent(it.month.earned_gwei, it.month.possible_gwei) : "–"),
    make("td.wide", address(it.withdrawal_address, it.withdrawal_address && short(it.withdrawal_address))),
    make("td.wide", address(it.fee_recipient, short(it.fee_recipient))),
  ];
  return isOpen ? [row, make("tr", withAttributes(make("td", detailsOf(it)), { colspan: row.length }))] : [row];
}

function showPage() {
  const { found, page: at, page_size: size, validators } = page;
  if (status.stake.validators === 1 && found === 1) return showOnly(validators[0]);
  const heading = (name, column, text) => {
    const order = wanted.sort === column ? (wanted.descending ? "descending" : "ascending") : undefined;
    return withAttributes(make(name, button(`sort-${column}`, column, {}, text, icon("more"))), { "aria-sort": order });
  };
  fill("list", found > 0 && table([
    heading("th", "index", "Index"), heading("th", "stage", "Status"), heading("th.figure", "balance", "Balance"),
    heading("th.figure.medium", "earned", "Earned in 30 days"), heading("th.figure.medium", "share", "Efficiency"),
    make("th.wide", "Withdrawal address"), make("th.wide", "Fee recipient"),
  ], validators.flatMap(rowsOf)));
  const isFiltered = wanted.search !== "" || wanted.stage !== "";
  const range = `${number(at * size + 1)}–${number(at * size + validators.length)} of ${number(found)}`;
  fill("found", found > size ? range : isFiltered && (found > 0 ? `${count(found, "validator")} found` : "No matching validators."));
  const last = Math.ceil(found / size) - 1;
  const step = ([name, to]) => button(`page-${name}`, to, { "aria-disabled": to === at || to < 0 || to > last }, name);
  fill("pages", last > 0 && [["First", 0], ["Previous", at - 1], ["Next", at + 1], ["Last", last]].map(step));
}

// One validator needs neither a table nor a summary.
function showOnly(it) {
  fill("stake", make("dl.facts.large",
    fact("Index", it.index === null ? "not assigned yet" : explored("validator", it.index)),
    fact("Status", stageOf(it.stage), nextOf(it)),
    fact("Balance", amount(it.balance_gwei), it.queued_gwei > 0 && faint(`${amount(it.queued_gwei)} queued`)),
    fact("Reward efficiency", it.month ? percent(it.month.earned_gwei, it.month.possible_gwei) : "–"),
  ), detailsOf(it));
  ["list", "found", "pages"].forEach((id) => fill(id));
}

function showStages() {
  const { stages, validators } = status.stake;
  const choice = (stage, ...text) => button(`stage-${stage}`, stage, { "aria-pressed": wanted.stage === stage }, ...text);
  // The chosen stage stays when its last validator has left it, so that the reader sees why the list is empty.
  const shown = Object.entries({ ...stages, ...(wanted.stage && { [wanted.stage]: stages[wanted.stage] ?? 0 }) });
  fill("stages", (shown.length > 1 || wanted.stage !== "") && [
    choice("", `All ${number(validators)}`),
    shown.map(([stage, many]) => choice(stage, state(levelOf(stage), `${number(many)} ${labelOf(stage)}`))),
  ]);
}

function addressesOf({ distinct, most_used: used }) {
  const line = ([hex, validators]) => make("p", address(hex), distinct > 1 && make("span.faint", ` ×\u00a0${number(validators)}`));
  return [used.map(line), distinct > used.length && faint(`and ${number(distinct - used.length)} more`)];
}

export function showValidators() {
  const { stake } = status;
  const isKnown = Object.keys(stake.stages).length > 0;
  byId("search").hidden = !isKnown || stake.validators === 1;
  if (!isKnown) {
    fill("stake", faint(`${count(stake.validators, "validator")}. Waiting for a beacon node to report their status.`));
  } else if (stake.validators > 1) {
    fill("stake", make("dl.facts.summary",
      fact("Active", make("span.big", `${number((stake.stages.active ?? 0) + (stake.stages.exiting ?? 0))} of ${number(stake.validators)}`)),
      fact("Balance", make("span.big", amount(stake.balance_gwei)), stake.queued_gwei > 0 && faint(`${amount(stake.queued_gwei)} queued`)),
      fact("Withdrawal address", addressesOf(stake.withdrawal_addresses)),
      fact("Fee recipient", addressesOf(stake.fee_recipients))));
  }
  showStages();
  const now = JSON.stringify([stake, status.epoch, status.earnings?.until, isMissingDuties("active")]);
  if (now === loadedFor) return;
  loadedFor = now;
  validatorsShown = load();
}
