/** Imports a definition on a worker thread as a handler's thread would, and gives it the same parts as on the app's thread. */

import { completeEvent, type EventInit } from '../../../../core/events/envelope/envelope.ts';
import { otherOptionIn } from '../../../../core/events/notices/idle-threads.ts';
import { STEPS_OPERATOR } from '../../../../core/events/plan/outline.ts';
import { LineLog } from '../../../../core/hooks/context-log.ts';
import type { Operator } from '../../../../core/hooks/operator.ts';
import { type ChainLink, OperatorChain } from '../../../../core/hooks/operator-chain.ts';
import type { StepRecipe } from '../../../../core/hooks/steps.ts';
import { CountedIds } from '../../../../core/kit/counted-ids.ts';
import { loadCallContexts } from '../../../events/shared/call-contexts.ts';
import { logPluginErrors } from '../../../events/shared/pipeline-log.ts';
import { SYSTEM_SEAMS, systemClock } from '../../../events/shared/seams.ts';
import { checkRelease } from '../../base/handler/release.ts';
import { refusingApps } from '../../base/plugins/plugin-apps.ts';
import { PluginLoader } from '../../base/plugins/plugin-loader.ts';
import { ResultRules } from '../operators/bad-results.ts';
import { NotedResults } from '../operators/refused-results.ts';
import type { StepParts } from '../operators/step-parts.ts';
import type { StepsOrigin } from '../threads/protocol.ts';
import { sendEvents, specialBytesOf } from '../threads/sent-events.ts';
import { OwnCalls } from './own-calls.ts';
import { OwnTables } from './own-tables.ts';
import { OwnWork } from './own-work.ts';
import { type Place, Surroundings } from './surroundings.ts';

export interface LoadedSteps {
  readonly tables: OwnTables;
  readonly work: OwnWork;
  readonly calls: OwnCalls;
}

export class OtherOptionError extends Error {}

/** @throws if the module does not load, or has other steps than on the app's thread; OtherOptionError, with `mayFallBack` */
export async function loadSteps(place: Place, mayFallBack: boolean): Promise<LoadedSteps> {
  const recipe = await importRecipe(place);
  const difference = otherOptionIn(recipe.stepOptions ?? {}, place.origin.stepOptions);
  if (difference !== null && mayFallBack) throw new OtherOptionError(difference);
  // The first threads have agreed, so the option has changed since, as with the date. A restart would take the new one too.
  if (difference !== null)
    place.log.warn(`a new thread continues with a changed option: ${difference}. Restart to give it to all threads`);
  const surroundings = new Surroundings(place);
  const operator = await createOperator(recipe, place, surroundings);
  const link = { name: STEPS_OPERATOR, plugin: place.origin.plugin, operator, isStateless: recipe.stateless === true };
  const parts = partsOf(link, place, surroundings);
  const tables = new OwnTables(link, place.origin, parts.seams);
  const calls = new OwnCalls(operator.calls, place, await loadCallContexts(place.origin.contextModules, place.log));
  return {
    tables,
    calls,
    work: new OwnWork({ parts, tables, prepared: calls.prepared, surroundings, link: place.link }),
  };
}

async function importRecipe({ origin, log }: Place): Promise<StepRecipe<Operator>> {
  const { release, directory, plugin, source, stepLines } = origin;
  checkRelease(release);
  const apps = refusingApps('on the thread of a stream');
  const loader = new PluginLoader({ directory, apps, thread: 'handler', log, report: logPluginErrors(log) });
  await loader.loadSource(plugin, source);
  loader.hooks.seal();
  const recipe = loader.hooks.operator.recipeOf(plugin);
  const [wanted, found] = [stepLines.join(', '), recipe?.stepLines?.join(', ') ?? 'none'];
  if (recipe !== null && found === wanted) return recipe;
  throw new Error(
    `its module has other steps on a worker thread (${found}) than on the app's (${wanted}). Define the same ones wherever it is imported`,
  );
}

async function createOperator(
  recipe: StepRecipe<Operator>,
  { origin, link, closing }: Place,
  surroundings: Surroundings,
): Promise<Operator> {
  const { config, directory, round, statelessRuns } = origin;
  let isCreated = false;
  const operator = await recipe.create(undefined, {
    ...surroundings.context(),
    ...(round && { round }),
    statelessRuns,
    pipeline: config.storedName,
    topic: config.topic,
    directory,
    // The app's thread has logged what the steps say at their creation.
    log: new LineLog((line) => isCreated && link.tell('log', 'steps', line)),
    clock: systemClock,
    signal: closing.signal,
    checkpoint: null,
  });
  isCreated = true;
  surroundings.onCreated();
  return surroundings.watching(operator);
}

function partsOf(only: ChainLink, { origin, link, log, closing }: Place, surroundings: Surroundings): StepParts {
  const { config, round, changesMax } = origin;
  const seams = { ...SYSTEM_SEAMS, log };
  const badResults = new ResultRules({ config, operators: [only.name] });
  const chain = new OperatorChain([only], completing(origin), badResults.areGivenUp);
  const faultOf: NotedResults['faultOf'] = (outputs) =>
    link.ask('faultOf', sendEvents(outputs.map(({ event, topic }) => ({ event, topic }))));
  const begin = (kind: NotedResults['kind']) =>
    new NotedResults(kind, surroundings.work.isCareful, faultOf).follow(chain);
  return {
    ...surroundings.parts(),
    storedName: config.storedName,
    round,
    topic: config.topic,
    links: [only],
    chain,
    badResults,
    refused: chain.ticks && badResults.areGivenUp ? { begin } : null,
    stage: null,
    to: null,
    changesMax,
    seams,
    closing,
  };
}

function completing({ idPrefix, config }: StepsOrigin) {
  const ids = new CountedIds(idPrefix);
  const source = `/pipelines/${config.storedName}`;
  return (event: EventInit) => {
    // Data that cannot leave this thread fails its own event here, and not the whole reply.
    specialBytesOf(event.data);
    return completeEvent(event, {
      id: ids.next(),
      source,
      time: event.time ?? new Date(systemClock.now()).toISOString(),
    });
  };
}
