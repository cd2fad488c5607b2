/**
 * Counts how often a stream has had a version without any state or table (E755).
 *
 * A partition's list of steps shows what a deploy adds. But such a version keeps no list, so its events would pass unnoticed. The list
 * has the count that it has last seen: if that has risen, all steps and tables lack events.
 */

import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import { isOperatorEntry, readStateEvent } from '../../../core/events/operators/state-log.ts';
import { CATALOG_PATH } from '../../../core/events/plan/catalog.ts';
import { isSame } from '../../../core/events/plan/differences.ts';
import { STEPS_OPERATOR } from '../../../core/events/plan/outline.ts';
import { readStoreEvent } from '../../../core/events/state/record-format.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { jsonIn, updateJson } from '../../events/shared/znodes.ts';
import { retry } from '../../kit/retry.ts';
import type { CheckedPipeline } from '../base/config/check-pipelines.ts';
import type { PipelineStore } from '../base/state/pipeline-store.ts';
import type { Rounds } from './rounds.ts';
import type { BaseServices } from './services.ts';

interface Noted {
  /** A reprocess gives all steps the same events, so the count begins again. */
  readonly round: string;
  readonly count: number;
  /** Whether the latest version is such a one. */
  readonly isStateless: boolean;
}

type Services = Pick<BaseServices, 'znodes' | 'seams' | 'closing'> & { readonly rounds: Rounds };

const counts = new WeakMap<PipelineStore, number>();

/** Call it before the steps handle an event. @returns the count */
export async function noteRun({ config, operators }: CheckedPipeline, store: PipelineStore, services: Services) {
  const recipe = operators[0]?.recipe;
  if (recipe === undefined || store.kind !== 'durable') return 0;
  // The operators of an rc file are such a version, until they get a table.
  const isStateless = recipe.backfill === undefined || recipe.stateless === true;
  const { znodes, seams: time, closing: signal } = services;
  const read = (path: string) => retry(() => znodes.read(path), { time, signal });
  const path = `/threadkeeper/pipelines/${config.storedName}/stateless-runs`;
  const now = { round: services.rounds.of(config.storedName) ?? '', isStateless };
  const stored = jsonIn((await read(path))?.data ?? null);
  if (recipe.backfill === undefined && notedIn(stored) === null) return 0;
  // A pipeline without the note may have run before, for example with a handler. Its state topic then tells.
  const mayBeOlder = notedIn(stored) === null && !now.isStateless;
  const wasStateless =
    mayBeOlder && (await read(`${CATALOG_PATH}/${config.storedName}`)) !== null && !(await hasState(store, signal));
  let noted = stored as Noted;
  const change = (json: unknown): Noted => {
    noted = next(notedIn(json) ?? { ...now, count: Number(wasStateless || now.isStateless) }, now);
    return noted;
  };
  if (!isSame(stored, change(stored))) await updateJson({ znodes, path, time, signal }, change);
  counts.set(store, noted.count);
  return noted.count;
}

/** As of the last `noteRun`. */
export function statelessRunsOf(store: PipelineStore): number {
  return counts.get(store) ?? 0;
}

function next(before: Noted, now: Omit<Noted, 'count'>): Noted {
  if (before.round > now.round) return before;
  if (before.round < now.round) return { ...now, count: Number(now.isStateless) };
  return { ...now, count: before.count + Number(now.isStateless && !before.isStateless) };
}

function notedIn(json: unknown): Noted | null {
  return typeof propertiesOf(json).count === 'number' ? (json as Noted) : null;
}

function isEntryOfSteps(event: CloudEvent): boolean {
  return isOperatorEntry(event) && readStateEvent(event)?.operator === STEPS_OPERATOR;
}

async function hasState(store: PipelineStore, signal: AbortSignal): Promise<boolean> {
  for await (const events of (await store.topic.own.find())?.propagator.scan(signal) ?? [])
    if (events.some((event) => isEntryOfSteps(event) || readStoreEvent(event)?.type === 'key')) return true;
  return false;
}
