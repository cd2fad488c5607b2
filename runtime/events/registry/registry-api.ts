/**
 * The REST API of the schema registry, without HTTP: a request comes in, JSON or a RegistryError goes out. Pipelines use the
 * same requests for this registry and for an external one.
 * Source: the API reference of Confluent's Schema Registry.
 */

import { changeSettings, deleteSubject, deleteVersion } from '../../../core/events/registry/registry-changes.ts';
import { isNotFound, REGISTRY_CODES, RegistryError } from '../../../core/events/registry/registry-error.ts';
import {
  configIn,
  modeIn,
  numbersIn,
  sourceIn,
  subjectIn,
  versionIn,
} from '../../../core/events/registry/registry-input.ts';
import {
  allVersions,
  existingVersions,
  findVersion,
  idOf,
  LIVE,
  type RegistryState,
  referrersOf,
  SCHEMA_TYPES,
  type Settings,
  schemaOf,
  settingsOf,
  type Version,
  type Visibility,
  versionsOf,
  versionWith,
  WITH_DELETED,
} from '../../../core/events/registry/registry-state.ts';
import type { RegistryStore } from './registry-store.ts';
import { candidateOf, parsedOf, problemsOf, register } from './schema-registry.ts';

/**
 * @param path  percent-encoded, including the query
 * @throws RegistryError, or an ensemble or network error
 */
export type RegistryApi = (method: string, path: string, body?: unknown) => Promise<unknown>;

/** A response that is not to be encoded as JSON. */
export class PlainText {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** `deleted` is the query parameter. */
interface RouteInput extends Visibility {
  readonly store: RegistryStore;
  readonly state: RegistryState;
  readonly query: URLSearchParams;
  readonly body: unknown;
  /** Whether a query parameter is true. Python writes `True`. */
  readonly flag: (name: string) => boolean;
}

/** Gets the parts of the path that match `*`. */
type Route = (call: RouteInput, ...parts: string[]) => unknown;

const ROUTES: Readonly<Record<string, Readonly<Record<string, Route>>>> = {
  '': { GET: () => ({}) },
  contexts: { GET: () => ['.'] },
  schemas: { GET: listSchemas },
  'schemas/types': { GET: () => SCHEMA_TYPES },
  'schemas/ids/*': { GET: (call, id) => showSchema(call, idIn(call, id)) },
  'schemas/guids/*': { GET: (call, guid) => showSchema(call, idIn(call, String(idOf(call.state, guid) ?? guid))) },
  'schemas/ids/*/schema': { GET: async (call, id) => new PlainText((await showSchema(call, idIn(call, id))).schema) },
  'schemas/ids/*/subjects': { GET: (call, id) => [...new Set(usesOf(call, id).map(({ subject }) => subject))] },
  'schemas/ids/*/versions': { GET: usesOf },
  subjects: { GET: listSubjects },
  'subjects/*': {
    POST: lookUp,
    DELETE: ({ store, flag }, subject) =>
      store.change((state) => deleteSubject(state, { subject, permanent: flag('permanent') })),
  },
  'subjects/*/versions': {
    GET: (call, subject) => existingVersions(call.state, subject, call).map(({ version }) => version),
    POST: async (call, subject) => {
      const options = { ...numbersIn(call.body), normalize: call.flag('normalize') };
      const added = await register(call.store, subjectIn(subject), sourceIn(call.body), options);
      return await showVersion({ ...call, state: await call.store.read() }, subject, added);
    },
  },
  'subjects/*/versions/*': {
    GET: (call, subject, version) => showVersion(call, subject, versionAt(call, subject, version)),
    DELETE: ({ store, flag }, subject, version) =>
      store.change((state) => deleteVersion(state, { subject, permanent: flag('permanent') }, versionIn(version))),
  },
  'subjects/*/versions/*/schema': {
    GET: async (call, subject, version) =>
      new PlainText((await showSchema(call, versionAt(call, subject, version).id)).schema),
  },
  'subjects/*/versions/*/referencedby': {
    GET: (call, subject, version) => referrersOf(call.state, subject, versionAt(call, subject, version).version, LIVE),
  },
  'compatibility/subjects/*/versions': { POST: testCompatibility },
  'compatibility/subjects/*/versions/*': { POST: testCompatibility },
  config: { GET: showConfig, PUT: setConfig, DELETE: resetConfig },
  'config/*': { GET: showConfig, PUT: setConfig, DELETE: resetConfig },
  mode: { GET: showMode, PUT: setMode },
  'mode/*': { GET: showMode, PUT: setMode, DELETE: resetMode },
};

export function apiOf(store: RegistryStore): RegistryApi {
  return async (method, target, body) => {
    const [path = '', search = ''] = target.split(/\?(.*)/s);
    const { route, parts } = routeOf(method, path);
    const query = new URLSearchParams(search);
    const flag = (name: string): boolean => query.get(name)?.toLowerCase() === 'true';
    const answer = async () =>
      await route({ store, state: await store.read(), query, body, flag, deleted: flag('deleted') }, ...parts);
    try {
      return await answer();
    } catch (error) {
      if (!isNotFound(error) || !path.startsWith('/schemas/')) throw error;
      // A record can arrive before the news of its schema does.
      await store.catchUp();
      return await answer();
    }
  };
}

function routeOf(method: string, path: string): { readonly route: Route; readonly parts: readonly string[] } {
  const given = path.split('/').filter((part) => part !== '');
  for (const [pattern, methods] of Object.entries(ROUTES)) {
    const wanted = pattern === '' ? [] : pattern.split('/');
    if (wanted.length !== given.length || wanted.some((part, at) => part !== '*' && part !== given[at])) continue;
    const route = methods[method];
    if (route === undefined) throw new RegistryError('methodNotAllowed', 'HTTP 405 Method Not Allowed');
    return { route, parts: given.filter((_, at) => wanted[at] === '*').map(decodePart) };
  }
  throw new RegistryError('notFound', 'HTTP 404 Not Found');
}

function decodePart(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    throw new RegistryError('badRequest', `The path has an invalid percent-encoding: ${part}`);
  }
}

function idIn({ state }: RouteInput, text: string): number {
  if (/^\d+$/.test(text) && state.schemas.has(Number(text))) return Number(text);
  throw new RegistryError('schemaNotFound', `Schema ${text} not found`);
}

function versionAt(call: RouteInput, subject: string, version: string): Version {
  return findVersion(call.state, subject, versionIn(version), call);
}

async function showSchema({ state, query }: RouteInput, id: number) {
  const { schemaType, references, metadata, guid } = schemaOf(state, id);
  const parsed = await parsedOf(state, id);
  const schema = (query.get('format') === 'serialized' ? parsed.serialized : undefined) ?? parsed.text;
  return { guid, schemaType, ...(references.length === 0 ? {} : { references }), metadata, schema };
}

async function showVersion(call: RouteInput, subject: string, version: Version) {
  return { subject, ...version, ...(await showSchema(call, version.id)) };
}

function usesOf(call: RouteInput, text: string) {
  const id = idIn(call, text);
  return allVersions(call.state, call).flatMap(({ subject, version, ...one }) =>
    one.id === id ? { subject, version } : [],
  );
}

function listSubjects(call: RouteInput): readonly string[] {
  const isListed = (subject: string): boolean =>
    call.flag('deletedOnly')
      ? versionsOf(call.state, subject, LIVE).length === 0 && versionsOf(call.state, subject, WITH_DELETED).length > 0
      : versionsOf(call.state, subject, call).length > 0;
  return pageOf(call, [...call.state.subjects.keys()].filter((name) => hasPrefix(call, name) && isListed(name)).sort());
}

function listSchemas(call: RouteInput): Promise<unknown> {
  const all = allVersions(call.state, call).filter(({ subject }) => hasPrefix(call, subject));
  const chosen = call.flag('latestOnly') ? all.filter(({ subject }, at) => all[at + 1]?.subject !== subject) : all;
  return Promise.all(pageOf(call, chosen).map((one) => showVersion(call, one.subject, one)));
}

/** `:*:` means all contexts, and there is only one. */
function hasPrefix({ query }: RouteInput, subject: string): boolean {
  return subject.startsWith((query.get('subjectPrefix') ?? '').replace(/^:[*.]:/, ''));
}

function pageOf<Item>({ query }: RouteInput, items: readonly Item[]): readonly Item[] {
  const [offset, limit] = [Number(query.get('offset')) || 0, Number(query.get('limit'))];
  return items.slice(offset, limit > 0 ? offset + limit : undefined);
}

async function lookUp(call: RouteInput, subject: string) {
  existingVersions(call.state, subject, call);
  const options = { subject, normalize: call.flag('normalize'), mayBeOld: true };
  const { stored } = await candidateOf(call.state, sourceIn(call.body), options);
  const found = versionWith(call.state, subject, stored.guid, call);
  if (found === undefined) throw new RegistryError('schemaNotFound', 'Schema not found');
  return await showVersion(call, subject, found);
}

async function testCompatibility({ state, body, flag }: RouteInput, subject: string, version?: string) {
  const name = version === undefined ? null : versionIn(version);
  const all = versionsOf(state, subject, LIVE);
  // Any schema may be the first of a subject, so `latest` may be missing.
  const versions = name === null ? all : name === 'latest' ? all.slice(-1) : all.filter((one) => one.version === name);
  if (typeof name === 'number' && versions.length === 0) {
    throw new RegistryError('versionNotFound', `Version ${name} not found.`);
  }
  try {
    const candidate = await candidateOf(state, sourceIn(body), { subject, normalize: flag('normalize') });
    const messages = await problemsOf(state, candidate, settingsOf(state, subject).compatibility, versions);
    return { is_compatible: messages.length === 0, ...(flag('verbose') ? { messages } : {}) };
  } catch (error) {
    const isInvalid = error instanceof RegistryError && error.errorCode === REGISTRY_CODES.invalidSchema;
    if (!isInvalid || !flag('verbose')) throw error;
    return { is_compatible: false, messages: [error.message] };
  }
}

function hasConfig({ subjects }: RegistryState, subject: string): boolean {
  return (subjects.get(subject)?.compatibility ?? subjects.get(subject)?.normalize) !== undefined;
}

function showConfig({ state, flag }: RouteInput, subject?: string) {
  const isOwn = subject !== undefined && !flag('defaultToGlobal');
  if (isOwn && !hasConfig(state, subject)) {
    throw new RegistryError(
      'noSubjectLevel',
      `Subject '${subject}' does not have subject-level compatibility configured`,
    );
  }
  const settings = settingsOf(state, subject ?? null);
  const normalize = isOwn ? state.subjects.get(subject)?.normalize : settings.normalize;
  return { compatibilityLevel: settings.compatibility, ...(normalize === undefined ? {} : { normalize }) };
}

async function setConfig(call: RouteInput, subject?: string) {
  return await save(call, subject, configIn(call.body));
}

async function resetConfig(call: RouteInput, subject?: string) {
  if (subject !== undefined && !hasConfig(call.state, subject)) {
    throw new RegistryError('subjectNotFound', `Subject '${subject}' not found.`);
  }
  await save(call, subject, { compatibility: undefined, normalize: undefined });
  return showConfig(call, subject);
}

function showMode({ state, flag }: RouteInput, subject?: string) {
  if (subject !== undefined && state.subjects.get(subject)?.mode === undefined && !flag('defaultToGlobal')) {
    throw new RegistryError('noSubjectMode', `Subject '${subject}' does not have subject-level mode configured`);
  }
  return { mode: settingsOf(state, subject ?? null).mode };
}

async function setMode(call: RouteInput, subject?: string) {
  const mode = modeIn(call.body);
  const begins = mode === 'IMPORT' && settingsOf(call.state, subject ?? null).mode !== mode;
  const existing = subject === undefined ? allVersions(call.state, LIVE) : versionsOf(call.state, subject, LIVE);
  if (begins && existing.length > 0 && !call.flag('force')) {
    throw new RegistryError('notPermitted', 'Cannot import since found existing subjects');
  }
  return await save(call, subject, { mode });
}

async function resetMode(call: RouteInput, subject: string) {
  const before = showMode(call, subject);
  await save(call, subject, { mode: undefined });
  return before;
}

function save({ store }: RouteInput, subject: string | undefined, settings: Settings): Promise<Settings> {
  const name = subject === undefined ? null : subjectIn(subject);
  return store.change((state) => ({ state: changeSettings(state, name, settings), result: settings }));
}
