// Checks the DAppNode package against DAppNode's own schemas: node dappnode.mjs MODULES PACKAGE. packages.sh runs it.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join, resolve } from "node:path";

const [modules, directory] = process.argv.slice(2);
const require = createRequire(resolve(modules, "package.json"));
const schemas = await import(resolve(modules, "node_modules/@dappnode/schemas/dist/index.js"));
const read = (name) => require("yaml").parse(readFileSync(join(directory, name), "utf8"));

const manifest = read("dappnode_package.json");
schemas.validateManifestSchema(manifest);
schemas.validateSetupWizardSchema(read("setup-wizard.yml"));
schemas.validateDappnodeCompose(read("docker-compose.yml"), manifest);
console.log("the DAppNode package follows its schemas");
