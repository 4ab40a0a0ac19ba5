/**
 * `dist/node.js` imports this file first (scripts/build.mjs). A node needs files beside its code: the executor, the
 * watchdog, the console and the addon of LMDB. In a bundle, a dependency would fail first, and not say what to do.
 */
if (!import.meta.url?.includes('/bundle-check.js'))
  throw new Error(
    'actorum/node does not work inside a bundle, because it needs the files of its package. Keep it external: ' +
      "for esbuild add --external:actorum, and for Next.js add serverExternalPackages: ['actorum']",
  );
