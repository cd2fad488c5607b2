/** The credentials of a bucket: from the user's function, which is asked again before they expire, or from the `AWS_*` variables. */

import { messageOf } from '../../../../core/kit/errors.ts';
import { epochMsOf } from '../../../../core/kit/given-time.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { BackupCredentials } from '../../../ensemble/settings.ts';
import { monotonicMs, wallMs } from '../../../kit/clock.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { BackupError } from '../directory/folder.ts';
import { type LocationOptions, UnreachableError } from './location.ts';

const KEEP_MS_MAX = 300_000;
const ANSWER_MS_MAX = 10_000;

export class Credentials {
  readonly #provide: () => Promise<BackupCredentials>;
  #current: Promise<BackupCredentials> | null = null;
  #renewAtMs = 0;

  /** @throws BackupError if there is no source */
  constructor({ to, env, credentials }: LocationOptions) {
    const [accessKeyId, secretAccessKey, sessionToken] = ['ACCESS_KEY_ID', 'SECRET_ACCESS_KEY', 'SESSION_TOKEN'].map(
      (name) => env[`AWS_${name}`]?.trim(),
    );
    if (credentials) this.#provide = () => askProvider(credentials);
    else if (accessKeyId && secretAccessKey)
      this.#provide = async () => ({ accessKeyId, secretAccessKey, sessionToken });
    else {
      const advice = 'set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or ensemble.backup.credentials';
      throw new BackupError(`${to} needs credentials: ${advice}`);
    }
  }

  /** @throws BackupError */
  get(): Promise<BackupCredentials> {
    if (this.#current === null || monotonicMs() >= this.#renewAtMs) this.#current = this.#renew();
    return this.#current;
  }

  /** Call it when the store refuses credentials. @returns whether there are others by now */
  async replace(refused: BackupCredentials): Promise<boolean> {
    if ((await this.get()) === refused) this.#current = null;
    return secretsOf(await this.get()).join() !== secretsOf(refused).join();
  }

  async #renew(): Promise<BackupCredentials> {
    this.#renewAtMs = Number.POSITIVE_INFINITY;
    let keepMs = 0;
    try {
      const credentials = await this.#provide();
      const leftMs = (epochMsOf(credentials.expiration) || Number.POSITIVE_INFINITY) - wallMs();
      keepMs = Math.min(KEEP_MS_MAX, leftMs / 2);
      return credentials;
    } finally {
      this.#renewAtMs = monotonicMs() + keepMs;
    }
  }
}

export function secretsOf({ accessKeyId, secretAccessKey, sessionToken }: BackupCredentials): readonly string[] {
  return [accessKeyId, secretAccessKey, ...(sessionToken ? [sessionToken] : [])];
}

/** Only the known fields, as plain data that can go to another thread. Missing ones are empty. */
export function readCredentials(given: unknown): BackupCredentials {
  const { accessKeyId, secretAccessKey, sessionToken, expiration } = propertiesOf(given);
  const text = (value: unknown): string => (typeof value === 'string' ? value.trim() : '');
  return {
    accessKeyId: text(accessKeyId),
    secretAccessKey: text(secretAccessKey),
    sessionToken: text(sessionToken),
    expiration: new Date(typeof expiration === 'string' ? text(expiration) : epochMsOf(expiration)),
  };
}

async function askProvider(provider: () => Promise<unknown>): Promise<BackupCredentials> {
  const late = new AbortController();
  const timer = setTimeout(() => late.abort(new Error(`no result within ${ANSWER_MS_MAX / 1000} s`)), ANSWER_MS_MAX);
  try {
    const credentials = readCredentials(await raceAbort(Promise.resolve(provider()), late.signal));
    if (credentials.accessKeyId !== '' && credentials.secretAccessKey !== '') return credentials;
  } catch (error) {
    throw new UnreachableError(`ensemble.backup.credentials has failed: ${messageOf(error)}`);
  } finally {
    clearTimeout(timer);
  }
  throw new BackupError('ensemble.backup.credentials must return the strings accessKeyId and secretAccessKey');
}
