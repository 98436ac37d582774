// Follows the node, and hands its state to the sections.

import { showClients, showOperators, showWaiting } from "./dashboard/cluster.js";
import { showDuties, showGrid } from "./dashboard/duties.js";
import { showEarnings } from "./dashboard/earnings.js";
import { showBanner, showOverview, showStrip } from "./dashboard/overview.js";
import { byId, fill, moment, operatorName, second, setStatus, status, timeOf } from "./dashboard/parts.js";
import { showValidators, validatorsShown } from "./dashboard/validators.js";

const TIMEOUT_MS = 6000;
// The page polls, because a browser has only six connections to a node, and an event stream would hold one for each tab.
const INTERVAL_MS = 3000;

export function show(received) {
  const isFirst = status === null;
  setStatus(received);
  const { operator, cluster, network, version, commit } = status.node;
  document.body.className = "";
  fill("name", [cluster, operatorName(operator)].filter(Boolean).join(" · ") || "Phalanx");
  fill("about", `${network.startsWith("0x") ? `test network ${network}` : network} · epoch ${status.epoch} · slot ${status.slot}`
    + ` · ${second(timeOf(status.slot))}`);
  fill("foot", `Phalanx ${version}, commit ${commit}. Read-only dashboard. Time zone: ${Intl.DateTimeFormat().resolvedOptions().timeZone}.`);
  for (const section of [showOverview, showValidators, showWaiting, showEarnings, showOperators, showClients, showDuties]) section();

  // The sections were hidden when the browser looked for the one in the address.
  if (isFirst && location.hash) validatorsShown.then(() => byId(location.hash.slice(1))?.scrollIntoView());
}

function showStale(headline, cause, help) {
  document.body.className = status ? "stale" : "loading";
  const consequence = status && `Last updated ${moment(timeOf(status.slot))}.`;
  showBanner("wrong", { headline, problems: [{ severity: "fail", cause, consequence, help }] });
  fill("tiles");
  fill("beacon", "Beacon nodes");
}

let timer = null;
let isLoading = false;

async function load() {
  if (isLoading) return;
  isLoading = true;
  clearTimeout(timer);
  const get = (path) => fetch(path, { signal: AbortSignal.timeout(TIMEOUT_MS) });
  try {
    const response = await get("status.json?brief=true");
    // A node that waits for its beacon node serves only its readiness.
    if (response.ok) show(await response.json());
    else showStale("Not ready", `Reason: ${await (await get("readyz")).text()}.`);
  } catch (error) {
    console.warn(error);
    showStale("Node not responding", "", "Check that the node is running and reachable.");
  }
  isLoading = false;
  timer = setTimeout(load, INTERVAL_MS);
}

addEventListener("resize", () => {
  if (!status) return;
  // A lost node draws no new charts.
  if (document.body.className === "stale") return showGrid();
  showStrip();
  showDuties();
});
// A browser stops the timers of a page that is not in view, and a phone may have slept for hours.
document.addEventListener("visibilitychange", () => document.hidden || load());
load();
