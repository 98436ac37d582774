// Stands between HTTP client and server as Lodestar's library for the Beacon API: lodestar_api.mjs LISTEN=URL...
//
// A client meets what Lodestar's beacon node reads and writes, a server what Lodestar's validator client does. Requests that the
// library refuses, and answers that it cannot read, are named on standard error. It ends with its parent process.

import { getClient } from "@lodestar/api";
import { registerRoutes } from "@lodestar/api/beacon/server";
import { addSszContentTypeParser } from "@lodestar/api/server";
import { chainConfigFromJson, createBeaconConfig } from "@lodestar/config";
import { fastify } from "fastify";
import qs from "qs";

const NAMESPACES = ["beacon", "config", "events", "node", "validator"];
const BODY_MAX = 64 << 20;
// What the devnet's validator clients read in JSON only, whatever they accept.
const IN_JSON = /\/(node|config|duties|states|genesis|head)\b/;

class Refused extends Error {
  constructor(status, body) {
    super(body);
    Object.assign(this, { status, body });
  }
}

const data = async (url) => (await (await fetch(url)).json()).data;

/** The chain's configuration, as soon as the server has it. */
async function config(server) {
  for (let known; ; ) {
    try {
      const [spec, genesis] = await Promise.all([
        data(`${server}/eth/v1/config/spec`),
        data(`${server}/eth/v1/beacon/genesis`),
      ]);
      return createBeaconConfig(chainConfigFromJson(spec), Buffer.from(genesis.genesis_validators_root.slice(2), "hex"));
    } catch (error) {
      if (error.message !== known) console.error(`${server}: ${(known = error.message)}`);
      await new Promise((again) => setTimeout(again, 200));
    }
  }
}

/** What a request to the library's server does: the same request by the library's client. */
function relayed(name, call) {
  return async (request) => {
    const answer = await call(request);
    if (!answer.ok) throw new Refused(answer.status, await answer.errorBody());
    try {
      return { status: answer.status, data: answer.value(), meta: answer.meta() };
    } catch (error) {
      console.error(`${name}: the answer cannot be read: ${error.message}`);
      throw error;
    }
  };
}

async function serve(place) {
  const [listen, url] = place.split(/=(.*)/s);
  const target = url.replace(/\/$/, "");
  const chain = await config(target);
  const client = getClient({ baseUrl: target }, { config: chain });
  const methods = {};
  for (const namespace of NAMESPACES) {
    const calls = Object.entries(client[namespace]);
    const relay = ([name, call]) => [name, name === "eventstream" ? call : relayed(name, call)];
    methods[namespace] = Object.fromEntries(calls.map(relay));
  }
  const server = fastify({
    ajv: { customOptions: { coerceTypes: "array" } },
    bodyLimit: BODY_MAX,
    routerOptions: { querystringParser: (text) => qs.parse(text, { comma: true, parseArrays: false }) },
  });
  addSszContentTypeParser(server);
  server.addHook("onRequest", async (request) => {
    if (IN_JSON.test(request.url)) request.headers.accept = "application/json";
  });
  server.setErrorHandler((error, request, reply) => {
    if (error instanceof Refused) return reply.status(error.status).type("application/json").send(error.body);
    const code = error.validation ? 400 : (error.statusCode ?? 500);
    console.error(`${request.method} ${request.url}: ${code} ${error.message}`);
    return reply.status(code).send({ code, message: error.message });
  });
  server.setNotFoundHandler((request, reply) => {
    console.error(`${request.method} ${request.url}: unknown`);
    return reply.status(404).send({ code: 404, message: "unknown route" });
  });
  registerRoutes(server, chain, methods, NAMESPACES);
  const [host, port] = listen.split(":");
  await server.listen({ host, port: Number(port) });
}

const parent = process.ppid;
setInterval(() => process.ppid === parent || process.exit(), 200);
await Promise.all(process.argv.slice(2).map(serve));
