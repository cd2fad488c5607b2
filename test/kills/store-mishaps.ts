/** What can happen to the stores of keys below a directory while their process is down. Each fails if it finds no store. */

import { cpSync, readdirSync, rmSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { STORE_FILE } from '../../runtime/events/store/sqlite-engine.ts';
import { nodeFileSystem } from '../../runtime/kit/files/file-system.ts';
import { Prng } from '../simulation/prng.ts';
import { harmFile } from '../support/file-damage.ts';

const FLIPS = 30;

/** Their folders, relative to `root`. */
export function findStores(root: string): string[] {
  const paths = readdirSync(root, { recursive: true, encoding: 'utf8' });
  return paths.filter((path) => basename(path) === STORE_FILE).map((path) => dirname(path));
}

function storesIn(root: string): string[] {
  const stores = findStores(root);
  if (stores.length === 0) throw new Error(`${root} has no store of keys`);
  return stores;
}

export function deleteStores(root: string): void {
  for (const store of storesIn(root)) rmSync(join(root, store), { recursive: true });
}

export function flipBitsInStores(root: string, draw: number): void {
  const prng = new Prng(Math.floor(draw * 2 ** 31));
  for (const store of storesIn(root)) {
    for (let flip = 0; flip < FLIPS; flip++)
      harmFile(nodeFileSystem, join(root, store, STORE_FILE), { harm: 'flip', prng });
  }
}

export function copyStores(from: string, to: string): void {
  for (const store of storesIn(from)) {
    rmSync(join(to, store), { recursive: true, force: true });
    cpSync(join(from, store), join(to, store), { recursive: true });
  }
}
