/** Entry point `threadkeeper/workflow` for a `require` that cannot load ES modules. */

module.exports = require('./native-require.cjs')('threadkeeper/workflow');
