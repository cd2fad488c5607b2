/**
 * Reads all paths below a znode, level by level and many requests at once. The result is not a snapshot: znodes deleted meanwhile
 * are left out, and new ones may be missing.
 */

import { isOutcome } from '../../../core/kit/errors.ts';
import type { Client } from '../client.ts';
import type { WatchListener } from '../watches/watches.ts';
import { childOf } from './path.ts';
import { unlessAbsent } from './unless-absent.ts';

/** The sorted paths of each znode's children. Znodes without children are left out. */
type Subtree = ReadonlyMap<string, readonly string[]>;

/** The maximum number of requests in flight. */
const WINDOW = 1000;

/** @param watch  set on each znode's children @throws EnsembleError NO_NODE if the root does not exist; other failures of a read */
export async function readSubtree(client: Client, root: string, watch?: WatchListener): Promise<Subtree> {
  const childrenOf = new Map<string, readonly string[]>();
  let level = [root];
  while (level.length > 0) {
    const next: string[] = [];
    for (let at = 0; at < level.length; at += WINDOW) {
      const parents = level.slice(at, at + WINDOW);
      const answers = await Promise.all(parents.map((parent) => readChildren(client, parent, { root, watch })));
      for (const [index, parent] of parents.entries()) {
        const children = answers[index] ?? [];
        if (children.length > 0) childrenOf.set(parent, children);
        next.push(...children);
      }
    }
    level = next;
  }
  return childrenOf;
}

/** All paths, each parent before its children: the root, its children, then each child's subtree in turn. */
export function listPaths(subtree: Subtree, root: string): string[] {
  const paths = [root];
  const visit = (parent: string): void => {
    const children = subtree.get(parent) ?? [];
    paths.push(...children);
    for (const child of children) visit(child);
  };
  visit(root);
  return paths;
}

/** Deletes a znode and everything below it, `batch` requests at a time. @returns the number of deleted znodes */
export async function deleteSubtree(client: Client, root: string, batch: number = WINDOW): Promise<number> {
  const paths = listPaths(await readSubtree(client, root), root).reverse();
  await deletePaths(client, paths, batch);
  return paths.length;
}

/** Deletes those that exist, in this order. */
export async function deletePaths(client: Client, paths: readonly string[], batch: number): Promise<void> {
  for (let at = 0; at < paths.length; at += batch) {
    // Requests of a session are processed in order, so children are deleted before their parents.
    await Promise.all(paths.slice(at, at + batch).map((path) => unlessAbsent(client.delete(path))));
  }
}

interface SubtreeRead {
  readonly root: string;
  readonly watch: WatchListener | undefined;
}

async function readChildren(client: Client, path: string, { root, watch }: SubtreeRead): Promise<readonly string[]> {
  try {
    const { children } = await client.getChildren(path, { watch });
    return children.toSorted().map((name) => childOf(path, name));
  } catch (error) {
    if (isOutcome(error, 'NO_NODE') && path !== root) return [];
    throw error;
  }
}
