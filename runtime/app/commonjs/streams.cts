/** Entry point `threadkeeper/streams` for a `require` that cannot load ES modules. */

module.exports = require('./native-require.cjs')('threadkeeper/streams');
