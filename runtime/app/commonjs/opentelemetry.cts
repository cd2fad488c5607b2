/** Entry point `threadkeeper/opentelemetry` for a `require` that cannot load ES modules. */

// Spelled out, so that tools which only read this file see its default export.
exports.default = require('./native-require.cjs')('threadkeeper/opentelemetry').default;
