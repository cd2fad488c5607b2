/**
 * What a bundler gets for `#packaging`, which every entry point imports first. Only bundlers use the condition `module` of package.json.
 * For `/client`, `/plugin` and `/workflow`, it gives them the original modules instead, which they may bundle.
 */

throw new Error(
  [
    'threadkeeper was bundled, but it starts threads from its own files. Keep it out of the bundle:',
    "Next.js: add serverExternalPackages: ['threadkeeper'] to next.config",
    "Vite, SvelteKit: list it in dependencies, and add ssr: { external: ['threadkeeper'] } to vite.config",
    "Nitro: add externals: { external: ['threadkeeper'] } to nitro.config",
    "webpack: add externals: { threadkeeper: 'node-commonjs threadkeeper' }",
    'esbuild: add --external:threadkeeper',
  ].join('\n  '),
);
