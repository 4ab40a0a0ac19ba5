/**
 * Fails with a clear error if `actorum/node` has been bundled. A node needs separate files, such as the executor and
 * the LMDB addon. `dist/node.js` imports this check first, before a dependency can fail with an obscure error.
 */
if (!import.meta.url?.includes('/bundle-check.js'))
  throw new Error(
    'actorum/node does not work inside a bundle, because it needs the files of its package. Keep it external: ' +
      "for esbuild add --external:actorum, and for Next.js add serverExternalPackages: ['actorum']",
  );
