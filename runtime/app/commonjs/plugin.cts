/** Entry point `threadkeeper/plugin` for a `require` that cannot load ES modules. */

module.exports = require('./native-require.cjs')('threadkeeper/plugin');
