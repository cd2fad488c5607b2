/** `setState` for a value of `keep`. It waits for no event, and works while the steps are paused or held. */

import type { EventInit } from '../../../../core/events/envelope/envelope.ts';
import { textOfSet } from '../../../../core/events/results/kept-changes.ts';
import { RequestError, refusalMessage } from '../../../../core/events/results/reply.ts';
import { type KeptTableOutline, storedKeyOf } from '../../../../core/events/state/kept-values.ts';
import { SET_EVENT, type StateChange, setEventOf } from '../../../../core/events/state/set-state.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { roomCheckOf } from '../../event-path/commit/key-records.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';

/** A partition that moves causes one refusal. */
const TRIES = 3;
const OF_TOTALS =
  "its values come from the totals of a scan, so the key's next event would undo this change. Publish an event that corrects the total, fix the function and run a backfill, or erase the key";

/** @throws RequestError */
export async function setKept(
  running: RunningPipelines,
  pipeline: string,
  { table, key }: { readonly table: KeptTableOutline; readonly key: string },
  change: StateChange,
): Promise<void> {
  running.lock.checkNotHeld();
  const { requests, topics } = running.services;
  const { name, topic } = running.configOf(pipeline);
  const storedKey = storedKeyOf(table.name, key);
  if (!running.admits(topic, 'request'))
    throw new RequestError('closed', 'the pipelines are stopping or closed, so the key was not changed');
  const refuse = (message: string) => new RequestError('failed', refusalMessage(name, { reason: 'failed', message }));
  if (change.labels != null || change.tasks != null) throw refuse('a kept value has no labels and no tasks');
  if (table.hasTotals && change.state !== undefined) throw refuse(OF_TOTALS);
  const write = async ({ replyid }: EventInit): Promise<void> => {
    const event = { topic, id: topics.newId(), type: SET_EVENT };
    for (let tries = 0; tries < TRIES; tries += 1) {
      const { intake, parts } = await runningSinkOf(running, name);
      try {
        roomCheckOf(intake)?.(storedKey, textOfSet(change));
      } catch (error) {
        throw refuse(messageOf(error));
      }
      if (await parts.kept?.set(storedKey, { type: 'set', change, replyId: String(replyid), event })) return;
    }
    throw refuse('its commit was refused: see the log');
  };
  const gate = running.named(name).intake?.gate;
  const send = (request: EventInit) => gate?.pass(key, () => write(request)) ?? write(request);
  await requests.ask(setEventOf(key, change), { topic, pipeline: name, send });
}

/** It waits for the new sink during a reload. */
async function runningSinkOf(running: RunningPipelines, name: string) {
  for (;;) {
    const sink = running.named(name).stages.sink?.sink;
    if (sink?.intake.halted) throw sink.intake.halted;
    if (sink?.isRunning) return sink;
    await running.waitForSink();
  }
}
