/** Creates the store of a pipeline's keys, and lets programs read it. */

import { KEPT_VIEW } from '../../../core/events/results/kept-changes.ts';
import { stateTopicOf } from '../../../core/events/topics/names.ts';
import { type CheckedPipeline, keptTablesOf, lostStateWarning } from '../base/config/check-pipelines.ts';
import type { CompleteSubscription } from '../base/plugins/complete-propagator.ts';
import { whyNoStore } from '../base/plugins/propagator-features.ts';
import { KeyStates } from '../base/state/key-states.ts';
import { PipelineStore } from '../base/state/pipeline-store.ts';
import { StateTopic } from '../base/state/state-topic.ts';
import type { Topic } from '../base/topics/topic.ts';
import type { Intake } from '../event-path/intake/intake.ts';
import type { Sink } from '../sink/sink.ts';
import { type BaseServices, ownTopic } from './services.ts';

export interface KeyServices extends BaseServices {
  /** Where the stores of keys are; null: in memory. */
  readonly storeDirectory: string | null;
  /** The key states of the pipelines that have a handler with state or `keep`, by name. */
  readonly keyStates: Map<string, KeyStates>;
}

export function makeStore(
  checked: CheckedPipeline,
  {
    topic: { canPrepare, propagator },
    subscription,
  }: { readonly topic: Topic; readonly subscription: CompleteSubscription },
  services: KeyServices,
): PipelineStore {
  const { storedName: pipeline } = checked.config;
  const isDurable = canPrepare && propagator.canScan && subscription.isTransactional;
  const kind = isDurable ? 'durable' : propagator.guarantee === 'at-most-once' ? 'memory' : 'none';
  const topic = new StateTopic(
    ownTopic(checked, { name: stateTopicOf(pipeline), purpose: 'state' }, services),
    services,
  );
  const { storeDirectory: directory, sharing, topics, seams } = services;
  return new PipelineStore({ pipeline, kind, topic, directory, isShared: sharing !== null, topics, seams });
}

/** Rejects state on a topic that cannot store it. */
export async function requireStore(intake: Intake): Promise<void> {
  const { kind, topic } = intake.store;
  if (kind === 'none') throw new Error(`it has state, which needs a propagator such as log: ${whyNoStore(intake)}`);
  if (kind === 'durable') await topic.own.open();
}

/** Lets programs read the keys of the new sink. */
export function showKeys(
  { config: { name: pipeline, storedName }, handler, operators }: CheckedPipeline,
  sink: Sink,
  { keyStates, seams }: KeyServices,
): void {
  // Readers follow a rename. Both names stay until the reload ends, because it may fail.
  const known = keyStates.get(pipeline) ?? keyStates.values().find((keys) => keys.storedName === storedName);
  const view = handler === null ? KEPT_VIEW : handler.view;
  const states = known ?? new KeyStates(storedName, sink.intake.store, view);
  states.tables = keptTablesOf({ operators });
  keyStates.set(pipeline, states);
  if (known !== undefined) return known.attach(sink.intake.store, view);
  if (sink.intake.store.kind === 'memory') seams.log.warn(lostStateWarning(sink.intake.topic.name));
}
