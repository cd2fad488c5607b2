/** Apart from the loader, because the configuration needs it before the replicas start. */

import type { Plugin } from '../../../../../core/hooks/define.ts';

export function isPlugin(value: unknown): value is Plugin {
  const isNamed = typeof value === 'object' && value !== null && 'name' in value && typeof value.name === 'string';
  return isNamed && 'apply' in value && typeof value.apply === 'function';
}
