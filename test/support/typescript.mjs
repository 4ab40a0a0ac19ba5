// The first setup file. It runs before each test file, and files share their process.
import { register } from 'node:module';

if (!globalThis.importsTypeScript) {
  globalThis.importsTypeScript = true;
  register('./typescript-hooks.mjs', import.meta.url);
}
