/**
 * Makes a running `threadkeeper start` apply its configuration file again, as `config apply` does: at a SIGHUP, and with `--watch` after
 * every change to the file or to a plugin's code. The outcome is one line on stderr. Requests that arrive during the start or
 * another reload are combined into one reload afterwards.
 */

import { relative } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { messageOf } from '../../core/kit/errors.ts';
import { ConfigConflictError } from '../app/config/live/config-history.ts';
import type { AppliedConfig, LiveConfig } from '../app/config/live/live-config.ts';
import { isTerminalClosed } from '../app/services/signals/terminal.ts';
import { createLog } from '../kit/logger.ts';
import type { FileWatch } from './file-watch.ts';

const log = createLog('runtime');

/** Pause before the next attempt while another configuration is being applied. */
const CONFLICT_MS = 200;
const CHANGED_SHOWN = 3;

export interface Reloads {
  /** Ignores later requests. Resolves once no reload is running. */
  close(): Promise<void>;
}

interface ReloadsOptions {
  /** A SIGHUP arrived before. */
  readonly isDue: boolean;
  /** Also reload after changes to files. */
  readonly watches: boolean;
}

export function startReloads(liveConfig: () => LiveConfig, { isDue, watches }: ReloadsOptions): Reloads {
  const reloader = new Reloader(liveConfig);
  process.on('SIGHUP', () => {
    if (!isTerminalClosed()) void reloader.request('SIGHUP');
  });
  if (isDue) void reloader.request('SIGHUP');
  const watching = watches ? watchOwnFiles(liveConfig, reloader) : null;
  return {
    close: async () => {
      await reloader.close();
      await (await watching)?.close();
    },
  };
}

class Reloader {
  readonly #liveConfig: () => LiveConfig;
  /** Reasons for the next reload; empty: none is due. */
  readonly #reasons = new Set<string>();
  #isClosed = false;
  #reloading: Promise<void> | null = null;

  constructor(liveConfig: () => LiveConfig) {
    this.#liveConfig = liveConfig;
  }

  /** Resolves after a reload that began after this call, successful or not. */
  async request(reason: string): Promise<void> {
    if (this.#isClosed) return;
    this.#reasons.add(reason);
    this.#reloading ??= this.#reloadWhileDue();
    await this.#reloading;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#reloading;
  }

  async #reloadWhileDue(): Promise<void> {
    while (this.#reasons.size > 0 && !this.#isClosed) {
      const reason = [...this.#reasons].join(', ');
      this.#reasons.clear();
      await this.#reload(reason);
    }
    this.#reloading = null;
  }

  async #reload(reason: string): Promise<void> {
    try {
      log('info', `${reason}, ${outcomeOf(await this.#liveConfig().apply({}, { comment: reason }))}`);
    } catch (error) {
      if (error instanceof ConfigConflictError && !this.#isClosed) {
        await delay(CONFLICT_MS);
        this.#reasons.add(reason);
        return;
      }
      const message = messageOf(error);
      log('error', `${reason}, not applied: ${message.replaceAll('\n', '; ')}`);
    }
  }
}

async function watchOwnFiles(liveConfig: () => LiveConfig, reloader: Reloader): Promise<FileWatch | null> {
  const failed = (error: unknown): void => {
    log('warn', `--watch cannot see all changes: ${messageOf(error)}`);
  };
  try {
    const { file } = liveConfig();
    if (file === null) throw new Error('there is no configuration file');
    const [{ FileWatch }, { codeFiles }] = await Promise.all([
      import('./file-watch.ts'),
      import('../pipelines/base/plugins/plugin-code.ts'),
    ]);
    const files = () => new Map([[file, null], ...codeFiles()]);
    const changed = (paths: readonly string[]): Promise<void> => reloader.request(`${namesOf(paths)} changed`);
    return new FileWatch({ files, changed, failed });
  } catch (error) {
    failed(error);
    return null;
  }
}

function namesOf(paths: readonly string[]): string {
  const names = paths.slice(0, CHANGED_SHOWN).map((path) => relative('', path));
  const more = paths.length - names.length;
  return more === 0 ? names.join(' and ') : `${names.join(', ')} and ${more} more`;
}

function outcomeOf({ changed, number, restart, origin }: AppliedConfig): string {
  const done = changed ? `applied ${origin} as configuration ${number}` : `${origin} changes nothing that runs`;
  return restart.length === 0 ? done : `${done}; needs a restart: ${restart.join(', ')}`;
}
