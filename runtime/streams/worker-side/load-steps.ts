/** Imports a stream or an rc file's operators on a worker thread as a handler's thread would, and gives it the same parts as on the app's thread. */

import { completeEvent, type EventInit } from '../../../core/events/envelope/envelope.ts';
import { otherOptionIn } from '../../../core/events/notices/idle-threads.ts';
import { LineLog } from '../../../core/hooks/context-log.ts';
import type { Operator } from '../../../core/hooks/operator.ts';
import type { OperatorLink } from '../../../core/hooks/operator-host.ts';
import { CountedIds } from '../../../core/kit/counted-ids.ts';
import { loadCallContexts } from '../../events/shared/call-contexts.ts';
import { logPluginErrors } from '../../events/shared/pipeline-log.ts';
import { SYSTEM_SEAMS, systemClock } from '../../events/shared/seams.ts';
import type { CheckedStep } from '../../pipelines/base/config/check-pipelines.ts';
import { compile } from '../../pipelines/base/config/compiled-operators.ts';
import { checkRelease } from '../../pipelines/base/handler/release.ts';
import { checkOptions } from '../../pipelines/base/plugins/check-options.ts';
import { refusingApps } from '../../pipelines/base/plugins/plugin-apps.ts';
import { PluginLoader } from '../../pipelines/base/plugins/plugin-loader.ts';
import { ResultRules } from '../operators/bad-results.ts';
import { hostOf, makeLinks, tablesOf, timedLinksOf } from '../operators/links.ts';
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
  const steps = await importSteps(place);
  const difference = otherOptionIn(steps[0]?.recipe.stepOptions ?? {}, place.origin.stepOptions);
  if (difference !== null && mayFallBack) throw new OtherOptionError(difference);
  // The first threads have agreed, so the option has changed since, as with the date. A restart would take the new one too.
  if (difference !== null)
    place.log.warn(`a new thread continues with a changed option: ${difference}. Restart to give it to all threads`);
  const surroundings = new Surroundings(place);
  const links = await createLinks(steps, place, surroundings);
  const parts = partsOf(links, place, surroundings);
  const tables = new OwnTables(links, { ...tablesOf(steps, links), seams: parts.seams }, place.origin);
  const contexts = await loadCallContexts(place.origin.contextModules, place.log);
  const calls = new OwnCalls(links[0]?.operator.calls, place, contexts);
  return {
    tables,
    calls,
    work: new OwnWork({ parts, tables, prepared: calls.prepared, surroundings, link: place.link }),
  };
}

async function importSteps({ origin, log }: Place): Promise<readonly CheckedStep<Operator>[]> {
  const { release, directory, operators, stepLines } = origin;
  checkRelease(release);
  const apps = refusingApps('on the thread of a stream');
  const loader = new PluginLoader({ directory, apps, thread: 'handler', log, report: logPluginErrors(log) });
  for (const { plugin, source } of operators) if (!loader.plugins.has(plugin)) await loader.loadSource(plugin, source);
  loader.hooks.seal();
  const listed: CheckedStep<Operator>[] = [];
  for (const [position, { name, plugin, source, options: givenOptions }] of operators.entries()) {
    const recipe = loader.hooks.operator.recipeOf(name);
    if (recipe === null) break;
    const options = await checkOptions(recipe, givenOptions, {
      origin: 'a worker thread',
      key: `operators[${position}]`,
    });
    listed.push({ name: recipe.storedName ?? name, plugin, recipe, options, givenOptions, source, position });
  }
  const steps = listed.length === operators.length ? await compile(listed, origin.place) : [];
  const [wanted, found] = [stepLines.join(', '), steps[0]?.recipe.stepLines?.join(', ') ?? ''];
  if (steps.length > 0 && found === wanted) return steps;
  throw new Error(
    `its module has other steps on a worker thread (${found || 'none'}) than on the app's (${wanted}). Define the same ones wherever it is imported`,
  );
}

async function createLinks(
  steps: readonly CheckedStep<Operator>[],
  { origin, link, log, closing }: Place,
  surroundings: Surroundings,
): Promise<readonly OperatorLink[]> {
  const { config, directory, round, statelessRuns, countsLate } = origin;
  let isCreated = false;
  const context = {
    ...surroundings.context(),
    ...(round && { round }),
    statelessRuns,
    countsLate,
    pipeline: config.storedName,
    topic: config.topic,
    directory,
    log,
    clock: systemClock,
    signal: closing.signal,
    checkpoint: null,
  };
  const links = await makeLinks(steps, context, async ({ name, recipe, options }, own) => {
    // The app's thread has logged what the steps say at their creation.
    const named = new LineLog((line) => isCreated && link.tell('log', name, line));
    const operator = await recipe.create(options, { ...own, log: named });
    return steps.length === 1 && operator.steps !== undefined ? surroundings.watching(operator) : operator;
  });
  isCreated = true;
  surroundings.onCreated();
  return links;
}

function partsOf(links: readonly OperatorLink[], place: Place, surroundings: Surroundings): StepParts {
  const { origin, link, log, closing } = place;
  const { config, round, changesMax } = origin;
  const seams = { ...SYSTEM_SEAMS, log };
  const badResults = new ResultRules({ config, links });
  const chain = hostOf(links, {
    complete: completing(origin),
    resultsFailAlone: badResults.areGivenUp,
    aroundResult: surroundings.context().aroundResult,
    watch: (steps, host) => surroundings.watchingAll(steps, host),
  });
  const faultOf: NotedResults['faultOf'] = (outputs) =>
    link.ask('faultOf', sendEvents(outputs.map(({ event, topic }) => ({ event, topic }))));
  const begin = (kind: NotedResults['kind']) =>
    new NotedResults(kind, surroundings.work.isCareful, faultOf).follow(chain);
  return {
    ...surroundings.parts(timedLinksOf(links)[0]?.at ?? 0),
    storedName: config.storedName,
    round,
    topic: config.topic,
    links,
    chain,
    badResults,
    refused: chain.ticks && badResults.areGivenUp ? { begin } : null,
    stage: null,
    to: config.to,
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
