/** What the hold needs to know of a pipeline's loaded steps: what they do with types, and whether their code is still the same. */

import { pathToFileURL } from 'node:url';
import { definedSteps } from '../../../../core/events/plan/outline.ts';
import { BUILT_IN_TYPES, type StepTypes, type TypeFlow } from '../../../../core/events/plan/type-flows.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { isTurnOver, takeTurn } from '../../../kit/take-turn.ts';
import { builtInUrl } from '../plugins/built-in.ts';
import { codeFiles, type PluginSource } from '../plugins/plugin-code.ts';
import { digestOf, eachFile, programFiles, realUrl } from '../plugins/source-files.ts';
import { type CheckedPipeline, type CheckedStep, listedOperatorsOf } from './check-pipelines.ts';

type LoadedStep = Pick<CheckedStep<unknown>, 'name' | 'options' | 'flow' | 'source'>;

export function typeFlowOf(pipeline: CheckedPipeline): TypeFlow {
  const [{ config, handler }, operators] = [pipeline, listedOperatorsOf(pipeline)];
  const last = handler === null ? [] : [typesOf('handler', handler.step)];
  return { steps: [...operators.map((step) => typesOf('operator', step)), ...last], to: config.to };
}

function typesOf(kind: 'operator' | 'handler', step: LoadedStep): StepTypes | null {
  // A user's own step may have the name of a built-in one.
  if (!isBuiltIn(kind, step)) return step.flow?.types ?? null;
  return BUILT_IN_TYPES.get(step.name)?.(propertiesOf(step.options)) ?? null;
}

function isBuiltIn(kind: 'operator' | 'handler', { name, source }: LoadedStep): boolean {
  return source !== undefined && source.url === builtInUrl(kind, name);
}

/** It changes with the code and the options of the operators and the handler, but not with their folder. It may read files. */
export async function codeDigestOf({ config, operators, handler }: CheckedPipeline, clock: Clock): Promise<string> {
  const code = await Promise.all([
    ...operators.map((step) => (isBuiltIn('operator', step) ? [] : codeOf(step.source, clock))),
    handler === null || isBuiltIn('handler', handler.step) ? [] : codeOf(handler.step.source, clock),
  ]);
  const settings = [...config.operators, config.handler].map((step) => [step?.use, textOf(step?.options)]);
  return digestOf(JSON.stringify([code, settings]));
}

/** It changes with the module of a stream, and with what that imports. In an rc file, options stand for functions. It may read files. */
export async function moduleDigestOf(checked: CheckedPipeline, clock: Clock): Promise<string> {
  if (definedSteps(checked.config) === null)
    return await codeDigestOf({ ...checked, operators: listedOperatorsOf(checked), handler: null }, clock);
  return digestOf(JSON.stringify(await codeOf(checked.operators[0]?.source, clock)));
}

async function codeOf(source: PluginSource | undefined, clock: Clock): Promise<readonly string[]> {
  if (source === undefined) return [];
  const { code, inline, url } = source;
  if (code !== undefined) return Array.from(code.files.values(), digestOf).sort();
  if (inline === undefined) return await filesFrom(url, clock);
  const functions = (inline.functions ?? []).map(String);
  const { handlerFile: file } = inline;
  if (file !== undefined)
    return [...functions, ...(await filesFrom(file.startsWith('file:') ? file : pathToFileURL(file).href, clock))];
  // Nothing says which module has defined it, or what its functions call.
  const ofPlugins = [...codeFiles().values()].sort();
  return [...functions, ...(await programDigests(clock)).flat(), ...ofPlugins];
}

let ofProgram: Promise<readonly (readonly string[])[]> | undefined;

function programDigests(clock: Clock): Promise<readonly (readonly string[])[]> {
  ofProgram ??= Promise.all(programFiles().map((path) => filesFrom(pathToFileURL(path).href, clock)));
  return ofProgram;
}

/** A program may have thousands of files, and already serves requests. */
async function filesFrom(url: string, clock: Clock): Promise<readonly string[]> {
  const digests: string[] = [];
  for (const [, { digest }] of eachFile(realUrl(url))) {
    digests.push(digest);
    if (isTurnOver(clock)) await takeTurn(clock);
  }
  return digests.sort();
}

function textOf(options: unknown): string {
  try {
    return JSON.stringify([options], (_, value) => (typeof value === 'function' ? String(value) : value));
  } catch {
    return ''; // It has a cycle or a BigInt, so a program has made it, and that program's code counts.
  }
}
