// Follows the node, and hands its state to the sections.

import { showClients, showNext, showOperators, showVerdict, showWaiting } from "./dashboard/cluster.js";
import { showDuties, showGrid } from "./dashboard/duties.js";
import { showEarnings } from "./dashboard/earnings.js";
import { fill, moment, second, setStatus, status, timeOf } from "./dashboard/parts.js";
import { showValidators } from "./dashboard/validators.js";

// How long an answer may take, and an event beyond its slot.
const PATIENCE_MS = 6000;

export function show(told) {
  setStatus(told);
  const { operator, cluster, network, version, commit } = status.node;
  document.body.className = "";
  fill("name", [cluster, operator].filter(Boolean).join(" · ") || "Phalanx");
  fill("about", `${network.startsWith("0x") ? `test network ${network}` : network} · epoch ${status.epoch} · slot ${status.slot}`
    + ` · ${second(timeOf(status.slot))}`);
  fill("foot", `Phalanx ${version}, commit ${commit}. This page only reads. Times are in the time zone ${Intl.DateTimeFormat().resolvedOptions().timeZone}.`);
  showVerdict(status.verdict);
  for (const section of [showValidators, showWaiting, showEarnings, showOperators, showNext, showClients, showDuties]) section();
}

function showStale(title, facts, advice) {
  document.body.className = status ? "stale" : "loading";
  const age = status ? [`Below is what it told on ${moment(timeOf(status.slot))}`] : [];
  showVerdict({ level: "wrong", title, facts: [...facts, ...age], advice });
  fill("next");
  fill("beacon", "Beacon nodes");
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
    const answer = await get("status.json?brief=true");
    // A node that waits for its beacon node serves only its readiness.
    if (answer.ok) show(await answer.json());
    else showStale("Not ready", [`The node says: ${await (await get("readyz")).text()}`], []);
  } catch (error) {
    console.warn(error);
    showStale("The node does not answer", [], ["Check that it runs and can be reached."]);
  }
  isLoading = false;
  // A machine that loses power closes no connection, but a node that lives sends an event in every slot.
  clearTimeout(watchdog);
  watchdog = setTimeout(start, (status?.slot_ms ?? 0) + PATIENCE_MS);
}

function start() {
  listen();
  load();
}

// A lost node draws no new charts.
addEventListener("resize", () => status && (document.body.className === "stale" ? showGrid() : showDuties()));
// A browser stops the timers of a page that is not in view, and a phone may have slept for hours.
document.addEventListener("visibilitychange", () => document.hidden || start());
start();
