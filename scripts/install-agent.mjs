// Installs the packages of examples/agent, unless they are up to date. That example has its own package.json, because
// nothing else needs the AI SDK.
// Usage: node scripts/install-agent.mjs. Vitest runs the default export before the tests that need the example.
import { fileURLToPath } from 'node:url';
import { installFolder } from './install-folder.mjs';

export default function installAgent() {
  installFolder('examples/agent');
}

if (process.argv[1] === fileURLToPath(import.meta.url)) installAgent();
