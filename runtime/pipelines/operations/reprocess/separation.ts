/** A stream that no longer needs its merge still reads all partitions in one process, because its state is in one table. A reprocess ends that (E795). */

import { inputsOf } from '../../../../core/events/plan/config-shape.ts';
import { isMergedStream } from '../../../../core/events/plan/outline.ts';
import type { ReprocessOptions, ReprocessReport } from '../../../../core/events/reprocess/report.ts';
import { updateJson } from '../../../events/shared/znodes.ts';
import { inEmptyContext } from '../../../kit/empty-context.ts';
import { needsMerge } from '../../base/config/merged-operators.ts';
import type { Config } from '../../base/config/pipeline-config.ts';
import { checkpointPath } from '../../event-path/source/checkpoint.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';

/** Ends the merge by a reload, and then reprocesses. A crash in between leaves a stream with state blocked, until you reprocess it. */
export async function reprocessSeparately(
  running: RunningPipelines,
  name: string,
  options: ReprocessOptions,
  reprocess: (options: ReprocessOptions) => Promise<ReprocessReport>,
): Promise<ReprocessReport> {
  if (options.dryRun === true || separated(running, name) === null) return await reprocess(options);
  // Its refusals come before anything changes.
  await reprocess({ ...options, dryRun: true });
  const { sharing, znodes, seams: time, closing: signal } = running.services;
  if (sharing !== null && (await running.catalog.runsElsewhere?.(name))) {
    const report = await reprocess(options);
    const stays = `pipeline ${name} still reads all partitions in one process, because other workers run it. To spread its partitions, reprocess it with one worker`;
    return { ...report, warnings: [...report.warnings, stays] };
  }
  const { Reload } = await import('../reload/reload.ts');
  const pipeline = running.named(name);
  const wasPaused = pipeline.state === 'paused';
  // Until the reprocess has begun, the separate partitions would read from old offsets.
  pipeline.pause();
  try {
    await running.lock.run('reload', async () => {
      const wanted = separated(running, name);
      if (wanted === null) return;
      await inEmptyContext(() => new Reload({ wanted, origin: running.origin, occasion: 'separation' }, running).run());
      // A later merge must not continue at this position.
      await updateJson({ znodes, path: checkpointPath(running.configOf(name).storedName), time, signal }, () => ({}));
    });
    return await reprocess(options);
  } finally {
    if (!wasPaused) running.named(name).resume();
  }
}

/** The running configuration without the pipeline's merge. Null unless it only goes on merging. */
function separated({ config, checked, services }: RunningPipelines, name: string): Config | null {
  const own = checked.pipelines.find((one) => one.config.name === name);
  if (own === undefined || !isMergedStream(own.config)) return null;
  const [topic = ''] = inputsOf(own.config);
  const input = config.topics[topic];
  if (input === undefined) return null;
  const separate = { topic, propagator: input.propagator, generator: null };
  const stillMerges = own.config.generator?.isOfOperators
    ? needsMerge({ ...own.config, ...separate }, services.topics.partitionCountOf(topic) ?? null)
    : own.operators[0]?.recipe.backfill?.(false).isMerged !== false;
  if (stillMerges) return null;
  const { [own.config.topic]: _, ...topics } = config.topics;
  const pipelines = config.pipelines.map((one) => (one.name === name ? { ...one, ...separate } : one));
  return { ...config, topics, pipelines };
}
