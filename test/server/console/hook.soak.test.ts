// The console's tests once more, with an `authorize` hook on every node: see `underHook` in own-nodes.ts.
import './children.test.ts';
import './history.test.ts';
import './page.test.ts';
