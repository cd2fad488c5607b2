/** The definitions with which this thread has read or written znodes. The web page checks a value by them before it saves it. */

import type { ZnodeDefinition } from '../../../../core/hooks/znode-definition.ts';

/** Beyond this number, the znode that was used longest ago is forgotten. */
const KNOWN_MAX = 10_000;
const known = new Map<string, ZnodeDefinition>();

export function noteDefinition(znode: ZnodeDefinition): void {
  known.delete(znode.path);
  const [oldest] = known.keys();
  if (oldest !== undefined && known.size >= KNOWN_MAX) known.delete(oldest);
  known.set(znode.path, znode);
}

export function definitionAt(path: string): ZnodeDefinition | undefined {
  return known.get(path);
}
