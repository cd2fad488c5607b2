/** What each optional method of a propagator is needed for, so that a refusal and `propagatorChecks` can name the missing one. */

import type { CompletePropagator, CompleteSubscription } from './complete-propagator.ts';

interface OpenPropagator {
  readonly propagator: CompletePropagator;
  readonly subscription: CompleteSubscription;
}

const HAS = {
  prepare: ({ propagator }) => propagator.canPrepare,
  scan: ({ propagator }) => propagator.canScan,
  cursor: ({ propagator }) => propagator.hasCursor,
  writtenEnds: ({ propagator }) => propagator.hasWrittenEnds,
  partitionCount: ({ propagator }) => propagator.hasPartitionCount,
  progress: ({ subscription }) => subscription.isTransactional,
  offsetsOf: ({ subscription }) => subscription.hasOffsets,
} as const satisfies Record<string, (open: OpenPropagator) => boolean>;

type Method = keyof typeof HAS;

const FOR_STORE: readonly Method[] = ['prepare', 'scan', 'progress'];

const FEATURES: Readonly<Record<string, readonly Method[]>> = {
  'durable state, timers, delays, jobs, workflows, tenants and priorities': FOR_STORE,
  'emitted events and dead letters that count once': ['prepare', 'progress'],
  'cancel, catchUp, and timers that wait for earlier events': ['offsetsOf'],
  'replies and stateOf$ in several processes that share the topic': ['cursor'],
  "noticing that the event of a task's request is gone": ['writtenEnds'],
  'firing the timers of a partition that no longer exists': ['partitionCount'],
};

/** Each feature that the propagator lacks, with the methods that are missing for it. */
export function missingFeatures(open: OpenPropagator): readonly string[] {
  return Object.entries(FEATURES).flatMap(([feature, methods]) => {
    const missing = missingOf(methods, open);
    return missing === '' ? [] : `${feature}: no ${missing}`;
  });
}

/** Why a pipeline on this topic has no store. */
export function whyNoStore({
  topic: { name, propagator },
  subscription,
}: Pick<OpenPropagator, 'subscription'> & {
  readonly topic: { readonly name: string; readonly propagator: CompletePropagator };
}): string {
  return `the propagator of topic ${name} has no ${missingOf(FOR_STORE, { propagator, subscription })}`;
}

function missingOf(methods: readonly Method[], open: OpenPropagator): string {
  return methods.filter((method) => !HAS[method](open)).join(' and no ');
}
