/** Apart from the loader, because the configuration needs it before the replicas start. */

import { isAbsolute } from 'node:path';
import type { Plugin } from '../../../../core/hooks/define.ts';

export function isPlugin(value: unknown): value is Plugin {
  const isNamed = typeof value === 'object' && value !== null && 'name' in value && typeof value.name === 'string';
  return isNamed && 'apply' in value && typeof value.apply === 'function';
}

/** Whether worker threads can import a plugin that a program passes as an object. */
export function hasHandlerFile(plugin: Plugin): plugin is Plugin & { readonly handlerFile: string } {
  const { handlerFile = '' } = plugin;
  return handlerFile.startsWith('file:') || isAbsolute(handlerFile);
}
