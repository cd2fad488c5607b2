/**
 * Notices a new pipeline with state whose topic no longer has its first events. Nothing can bring those back, so the notice ends after a
 * day, or with the process.
 */

import type { NoticeSource, Remark } from '../../../../core/events/notices/remarks.ts';
import { fieldOf, inputsOf } from '../../../../core/events/plan/config-shape.ts';
import type { PipelineConfig } from '../../base/config/pipeline-config.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';
import { keepsState } from '../reprocess/consequences.ts';

const NEW_FOR_MS = 86_400_000;

interface MissingStart {
  readonly storedName: string;
  readonly topic: string;
  readonly untilMs: number;
}

export class MissingStarts implements NoticeSource {
  readonly #running: RunningPipelines;
  #found: readonly MissingStart[] = [];

  constructor(running: RunningPipelines) {
    this.#running = running;
  }

  async measure(): Promise<void> {
    const { added, checked, services } = this.#running;
    for (const pipeline of checked.pipelines) {
      const { storedName } = pipeline.config;
      if (!added.has(storedName)) continue;
      const topics = keepsState(pipeline) ? await this.#topicsWithoutStart(pipeline.config) : [];
      const untilMs = services.seams.clock.elapsedMs() + NEW_FOR_MS;
      const others = this.#found.filter((one) => one.storedName !== storedName);
      this.#found = [...others, ...topics.map((topic) => ({ storedName, topic, untilMs }))];
      added.delete(storedName);
    }
  }

  *list(): Iterable<Remark> {
    const { config, services } = this.#running;
    for (const { storedName, topic, untilMs } of this.#found) {
      const pipeline = config.pipelines.find((one) => one.storedName === storedName)?.name;
      if (pipeline === undefined || services.seams.clock.elapsedMs() > untilMs) continue;
      const detail = `it is new, and topic ${topic} no longer has its first events, so its state lacks them`;
      yield { code: 'start-is-gone', pipeline, subject: topic, detail };
    }
  }

  async #topicsWithoutStart(config: PipelineConfig): Promise<readonly string[]> {
    const { topics, closing } = this.#running.services;
    // With `from: 'end'`, it does not want the earlier events.
    const own = fieldOf(config.propagator.options, 'from') === 'end' ? [] : [config.topic];
    const found = [...own, ...inputsOf(config)].map(async (topic) => {
      const starts = await topics.get(topic)?.propagator.rewind?.offsetsAt('start', closing);
      return starts?.some((start) => start > 0) ? [topic] : [];
    });
    return (await Promise.all(found)).flat();
  }
}
