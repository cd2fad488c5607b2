/**
 * Entry point `threadkeeper/opentelemetry` for a `require` that cannot load ES modules.
 *
 * The plugin loader finds plugins with `require.resolve`, and must get the ES module on a Node.js that lacks `module-sync` too. So
 * package.json also lists that module under `node-addons`, a condition that every Node.js has, and Jest does not.
 */

// Spelled out, so that tools which only read this file see its default export.
exports.default = require('./native-require.cjs')('threadkeeper/opentelemetry').default;
