// The first setup file. It runs before each test file, and files share their process.
import { registerHooks } from 'node:module';
import { load } from './typescript-hooks.mjs';

if (!globalThis.importsTypeScript) {
  globalThis.importsTypeScript = true;
  registerHooks({ load });
}
