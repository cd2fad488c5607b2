import { SyncMode } from '../../../../../runtime/kit/files/file-system.ts';
import { assert, suite } from '../../../../support/suite.ts';

const pacing = suite('kit/file-system: SyncMode');

function inlineOf(syncMode: SyncMode, count: number): number {
  return Array.from({ length: count }, () => syncMode.isInline()).filter(Boolean).length;
}

pacing('a fast disk is synced in the thread', () => {
  const syncMode = new SyncMode();
  for (let sync = 0; sync < 100; sync++) syncMode.record(0.3);
  assert.is(inlineOf(syncMode, 100), 100);
});

pacing('a single slow sync does not change that', () => {
  const syncMode = new SyncMode();
  for (let sync = 0; sync < 100; sync++) syncMode.record(0.3);
  syncMode.record(500);
  assert.ok(syncMode.isInline());
});

pacing('a disk that stalls again and again is synced in the pool', () => {
  const syncMode = new SyncMode();
  for (const durationMs of [500, 0.2, 0.2, 0.2, 0.2, 500]) syncMode.record(durationMs);
  assert.not(syncMode.isInline());
});

pacing('a slow disk is synced in the pool, except for one sync in a hundred, until it is fast again', () => {
  const syncMode = new SyncMode();
  for (let sync = 0; sync < 20; sync++) syncMode.record(10);
  assert.is(inlineOf(syncMode, 300), 3);
  for (let sync = 0; sync < 30; sync++) syncMode.record(0.2);
  assert.is(inlineOf(syncMode, 100), 100);
});

pacing.run();
