/**
 * Compiles scripts, and keeps V8's code for the next start, in a file beside them, which needs the same write access as the scripts.
 * `threadkeeper warm-cache` fills that file for a read-only image. Node.js's own cache would apply to the whole host program.
 */

import {
  accessSync,
  closeSync,
  constants,
  fstatSync,
  openSync,
  readSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { dirname } from 'node:path';
import timers from 'node:timers';
import { runInThisContext, Script } from 'node:vm';

/** `import` would also load Web Crypto. */
const { createHash, randomUUID }: typeof import('node:crypto') = createRequire(process.execPath)('node:crypto');

/** A script may first run while a test has fake timers on. */
const { clearTimeout, setTimeout } = timers;

/** The file has the length of its index in 4 bytes, the index as JSON, and the code of each script. */
type CodeIndex = Record<string, readonly [digest: string, offset: number, length: number]>;

/** V8 compares only the length of the source, and crashes on damaged code. So the digest covers both. */
type KeptCode = readonly [digest: string, code: Uint8Array];

export class CodeCache {
  readonly #file: string | null;
  readonly #saveAfterMs: number;
  readonly #unsaved = new Map<string, { readonly source: string; readonly script: Script }>();
  readonly #kept: CodeFile | null;
  #timer: NodeJS.Timeout | undefined;

  /** @param saveAfterMs  V8 compiles a function at its first call, so a later save keeps more */
  constructor(path: string, saveAfterMs: number) {
    this.#file = codeFileOf(path);
    this.#kept = this.#file === null ? null : new CodeFile(this.#file);
    this.#saveAfterMs = saveAfterMs;
  }

  /** Whether a start would find code for the script `url`. */
  static has(path: string, url: string): boolean {
    const file = codeFileOf(path);
    return file !== null && CodeFile.readAll(file).has(url);
  }

  /** @param url  its name in stack traces @returns the value of the script */
  run<Value>(url: string, source: string): Value {
    // Unlike a Script, this code belongs to the sandbox that it is created in. A Function would shift its lines by two.
    // biome-ignore lint/security/noGlobalEval: the source is this package's own
    if (this.#kept === null) return globalThis.eval(`${source}\n//# sourceURL=${url}`);
    const [digest, code] = this.#kept.get(url) ?? [];
    const cachedData = code !== undefined && digest === digestOf(source, code) ? code : undefined;
    const script = new Script(source, { filename: url, cachedData });
    if (script.cachedDataRejected !== false) {
      this.#unsaved.set(url, { source, script });
      this.#saveLater();
    }
    return script.runInThisContext();
  }

  /** Each new script postpones the save, so that it does not come in the middle of a slow start. */
  #saveLater(): void {
    if (this.#unsaved.size === 1) process.on('exit', this.#save);
    clearTimeout(this.#timer);
    this.#timer = setTimeout(this.#save, this.#saveAfterMs).unref();
  }

  /** If two threads save at once, a later start adds what is lost. */
  readonly #save = (): void => {
    process.off('exit', this.#save);
    const unsaved = [...this.#unsaved];
    this.#unsaved.clear();
    if (this.#file === null) return;
    try {
      // Fails early in a read-only folder.
      accessSync(dirname(this.#file), constants.W_OK);
      const kept = CodeFile.readAll(this.#file);
      for (const [url, { source, script }] of unsaved) {
        const code = script.createCachedData();
        kept.set(url, [digestOf(source, code), code]);
      }
      CodeFile.write(this.#file, kept);
    } catch {
      // The next start compiles them again.
    }
  };
}

/** The file has megabytes, so it stays open, and each script's code is read when it is needed. What cannot be read counts as missing. */
class CodeFile {
  #descriptor = -1;
  #index: CodeIndex = {};
  #indexEnd = 0;

  constructor(file: string) {
    try {
      this.#descriptor = openSync(file, 'r');
      this.#indexEnd = Math.min(4 + this.#read(0, 4).readUInt32BE(), fstatSync(this.#descriptor).size);
      this.#index = JSON.parse(this.#read(4, this.#indexEnd - 4).toString());
    } catch {
      // The next save replaces it.
    }
  }

  static readAll(file: string): Map<string, KeptCode> {
    const opened = new CodeFile(file);
    const all = new Map<string, KeptCode>();
    for (const url in opened.#index) {
      const kept = opened.get(url);
      if (kept !== null) all.set(url, kept);
    }
    if (opened.#descriptor >= 0) closeSync(opened.#descriptor);
    return all;
  }

  static write(file: string, all: ReadonlyMap<string, KeptCode>): void {
    const index: CodeIndex = {};
    let end = 0;
    for (const [url, [digest, code]] of all) {
      index[url] = [digest, end, code.length];
      end += code.length;
    }
    const head = Buffer.from(`0000${JSON.stringify(index)}`);
    head.writeUInt32BE(head.length - 4);
    const next = `${file}.${randomUUID()}.code`;
    try {
      writeFileSync(next, Buffer.concat([head, ...[...all.values()].map(([, code]) => code)]));
      renameSync(next, file);
    } finally {
      rmSync(next, { force: true });
    }
  }

  get(url: string): KeptCode | null {
    try {
      const entry = this.#index[url];
      if (entry === undefined) return null;
      const [digest, offset, length] = entry;
      return [digest, this.#read(this.#indexEnd + offset, length)];
    } catch {
      return null;
    }
  }

  #read(position: number, length: number): Buffer {
    const bytes = Buffer.allocUnsafe(length);
    return bytes.subarray(0, readSync(this.#descriptor, bytes, 0, length, position));
  }
}

/** Where this Node.js, with its flags, keeps the code of the scripts at `path`. Null if it keeps none. */
function codeFileOf(path: string): string | null {
  if (!hasCache()) return null;
  // V8's code begins with hashes of its version and its flags. `cachedDataVersionTag` also covers the processor's features, which
  // bytecode does not depend on, and which differ between the machine that builds an image and the one that runs it.
  const tag = digestOf('', new Script('').createCachedData().subarray(0, 16)).slice(0, 8);
  // V8 would take the code of another release of the same line, and crash (nodejs/node#62781).
  return `${path}.${process.version}-${process.arch}-${tag}.code`;
}

/** False in a sandbox such as Jest's. */
function hasCache(): boolean {
  return runInThisContext('Object') === Object;
}

function digestOf(source: string, code: Uint8Array): string {
  return createHash('sha1').update(source).update(code).digest('base64url');
}
