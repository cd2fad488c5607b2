/** The host for a test that calls a plugin's `apply` by itself. It has no app. */

import type { PluginHost } from '../../core/hooks/define.ts';
import type { HookTable } from '../../core/hooks/plugin-hooks.ts';
import type { PluginLog } from '../../core/hooks/steps.ts';
import { unchecked } from './unchecked.ts';

export function hostOn(table: HookTable, plugin: string, log: PluginLog = { info() {}, warn() {} }): PluginHost {
  return { hooks: table.tapsFor(plugin), thread: 'main', log, app: unchecked({}) };
}
