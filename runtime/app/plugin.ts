/** The types of the entry point `threadkeeper/plugin`: those of core/hooks, with the members of `PluginApp`. Nothing runs this file. */

import './calls/plugin-app/plugin-app.ts';

export * from '../../core/hooks/index.ts';
