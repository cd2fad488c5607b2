/**
 * Watches files, which may also be missing, and reports the ones whose content has changed.
 *
 *     an event ─▶ no other event for `QUIET_MS` ─▶ check ─┬─▶ same content
 *         ▲                                               └─▶ `changed`, then check again
 *         └── each check renews the watches before it reads the files, so that no change is missed
 *
 * It watches directories, not files, because editors and compilers replace files. For a missing directory it watches the nearest
 * parent that exists. It also watches each symbolic link on the way to a file: Kubernetes updates a ConfigMap by swapping one.
 */

import { type FSWatcher, readlinkSync, statSync, watch } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { hasCode } from '../../core/kit/errors.ts';
import { SerialQueue } from '../../core/kit/serial-queue.ts';
import { digestOfFile } from '../pipelines/base/plugins/plugin-code.ts';

/** Longer than an editor or compiler takes between two files. */
const QUIET_MS = 200;
/** Linux's limit. More links mean a loop. */
const LINKS_MAX = 40;

interface FileWatchOptions {
  /** The current files by path, with the digest of the content in use; null: the content at the start of the process. */
  readonly files: () => ReadonlyMap<string, string | null>;
  /** One call at a time. */
  readonly changed: (paths: readonly string[]) => Promise<void>;
  /** Called if a directory cannot be watched, or a later check fails. */
  readonly failed: (error: unknown) => void;
}

export class FileWatch {
  readonly #options: FileWatchOptions;
  /** By directory. */
  #watchers = new Map<string, FSWatcher>();
  /** Paths to react to: the files, the links that lead to them, and missing directories above them. */
  #names = new Set<string>();
  /** The digest of each file at the last check. */
  readonly #digests = new Map<string, string>();
  /** Where each file's links led at the last check. */
  readonly #targets = new Map<string, string>();
  #timer: NodeJS.Timeout | null = null;
  readonly #checks = new SerialQueue();
  #isClosed = false;

  constructor(options: FileWatchOptions) {
    this.#options = options;
    // At once, so that the files are watched when this returns.
    void this.#check().finally(this.#checks.reserve().release);
  }

  /** Waits for a running `changed`. Idempotent. */
  async close(): Promise<void> {
    this.#isClosed = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
    await this.#checks.settled();
    for (const watcher of this.#watchers.values()) watcher.close();
  }

  #scheduleCheck(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    if (this.#isClosed) return;
    this.#timer = setTimeout(() => this.#checks.run(() => this.#check()).catch(this.#options.failed), QUIET_MS);
  }

  async #check(): Promise<void> {
    if (this.#isClosed) return;
    const files = this.#options.files();
    this.#watch([...files.keys()]);
    const scan = (): string[] => [...files].flatMap(([file, read]) => (this.#hasChanged(file, read) ? file : []));
    const first = scan();
    if (first.length === 0) return;
    // An update in the middle of a scan may also have changed the files that were read before it.
    const changed = new Set([...first, ...scan()]);
    await this.#options.changed([...files.keys()].filter((file) => changed.has(file)));
    // `changed` may have added files, and others may have been edited meanwhile.
    this.#scheduleCheck();
  }

  #hasChanged(file: string, read: string | null): boolean {
    const known = this.#digests.get(file) ?? read;
    const digest = digestOfFile(file);
    this.#digests.set(file, digest);
    // Even if the content is the same, the files that it refers to may be other ones now.
    const { target } = follow(file);
    const hasMoved = (this.#targets.get(file) ?? target) !== target;
    this.#targets.set(file, target);
    return hasMoved || (known === null ? isNewerThanProcess(file) : known !== digest);
  }

  /** Sets the new watches before it closes the old ones, so that no change is missed. */
  #watch(files: readonly string[]): void {
    const old = this.#watchers;
    this.#watchers = new Map();
    this.#names = new Set();
    for (const { links, target } of files.map((file) => follow(file))) {
      for (const path of [...links, target]) this.#watchName(path);
    }
    for (const watcher of old.values()) watcher.close();
  }

  #watchName(path: string): void {
    const directory = dirname(path);
    this.#names.add(path);
    if (this.#watchers.has(directory)) return;
    try {
      const watcher = watch(directory, (_, name) => {
        // When the directory itself is moved or removed, `name` is its own name.
        if (name === null || name === basename(directory) || this.#names.has(join(directory, name)))
          this.#scheduleCheck();
      });
      watcher.on('error', () => this.#scheduleCheck());
      this.#watchers.set(directory, watcher);
    } catch (error) {
      const isMissing = hasCode(error, 'ENOENT');
      if (isMissing && directory !== path) this.#watchName(directory);
      else this.#options.failed(error);
    }
  }
}

/** Resolves a path, which may be missing. @param links  the symbolic links passed so far; takes new ones */
function follow(path: string, links: string[] = []): { readonly target: string; readonly links: readonly string[] } {
  const parent = dirname(path);
  if (parent === path) return { target: path, links };
  const directory = follow(parent, links).target;
  const target = join(directory, basename(path));
  const linked = links.length < LINKS_MAX ? linkAt(target) : null;
  if (linked === null) return { target, links };
  links.push(target);
  return follow(resolve(directory, linked), links);
}

function linkAt(path: string): string | null {
  try {
    return readlinkSync(path);
  } catch {
    return null;
  }
}

/** Whether the file was written after the process started. */
function isNewerThanProcess(file: string): boolean {
  return (statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0) > performance.timeOrigin;
}
