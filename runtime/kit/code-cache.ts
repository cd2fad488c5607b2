/**
 * Compiles scripts, and keeps V8's code for the next start, in a file beside them, which needs the same write access as the scripts.
 * In a read-only folder, each start compiles them. Node.js's own cache needs version 22, and would apply to the whole host program.
 */

import { accessSync, constants, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname } from 'node:path';
import { setTimeout } from 'node:timers';
import { cachedDataVersionTag, deserialize, serialize } from 'node:v8';
import { runInThisContext, Script } from 'node:vm';

/** `import` would also load Web Crypto. */
const { createHash, randomUUID }: typeof import('node:crypto') = createRequire(process.execPath)('node:crypto');

/** V8 compares only the length of the source, and crashes on damaged code. So the digest covers both. */
type KeptCode = readonly [digest: string, code: Uint8Array];

export class CodeCache {
  readonly #file: string;
  readonly #saveAfterMs: number;
  readonly #unsaved = new Map<string, { readonly source: Buffer; readonly script: Script }>();
  /** Weak, because it has megabytes and is rarely needed after the start. */
  #kept: WeakRef<Map<string, KeptCode>> | null = null;

  /** @param saveAfterMs  V8 compiles a function at its first call, so a later save keeps more */
  constructor(path: string, saveAfterMs: number) {
    // V8 would take the code of another release of the same line, and crash (nodejs/node#62781). The tag covers its flags.
    this.#file = hasCache() ? `${path}.${process.version}-${process.arch}-${cachedDataVersionTag()}.code` : '';
    this.#saveAfterMs = saveAfterMs;
  }

  /** @param url  its name in stack traces @returns the value of the script */
  run<Value>(url: string, source: Buffer): Value {
    // Unlike a Script, this code belongs to the sandbox that it is created in. A Function would shift its lines by two.
    // biome-ignore lint/security/noGlobalEval: the source is this package's own
    if (this.#file === '') return globalThis.eval(`${source}\n//# sourceURL=${url}`);
    const [digest, code] = this.#read().get(url) ?? [];
    const cachedData = code !== undefined && digest === digestOf(source, code) ? code : undefined;
    const script = new Script(source.toString(), { filename: url, cachedData });
    if (script.cachedDataRejected !== false && this.#unsaved.set(url, { source, script }).size === 1) {
      setTimeout(this.#save, this.#saveAfterMs).unref();
      process.on('exit', this.#save);
    }
    return script.runInThisContext();
  }

  #read(): Map<string, KeptCode> {
    const kept = this.#kept?.deref() ?? readCode(this.#file);
    this.#kept = new WeakRef(kept);
    return kept;
  }

  /** If two threads save at once, a later start adds what is lost. */
  readonly #save = (): void => {
    process.off('exit', this.#save);
    const unsaved = [...this.#unsaved];
    this.#unsaved.clear();
    const next = `${this.#file}.${randomUUID()}.code`;
    try {
      // Fails early in a read-only folder.
      accessSync(dirname(next), constants.W_OK);
      const kept = readCode(this.#file);
      for (const [url, { source, script }] of unsaved) {
        const code = script.createCachedData();
        kept.set(url, [digestOf(source, code), code]);
      }
      try {
        writeFileSync(next, serialize(kept));
        renameSync(next, this.#file);
      } finally {
        rmSync(next, { force: true });
      }
    } catch {
      // The next start compiles them again.
    }
  };
}

/** False in Bun, in Deno, and in a sandbox such as Jest's. */
function hasCache(): boolean {
  return !('bun' in process.versions || 'deno' in process.versions) && runInThisContext('Object') === Object;
}

function readCode(file: string): Map<string, KeptCode> {
  try {
    return new Map(deserialize(readFileSync(file)));
  } catch {
    return new Map();
  }
}

function digestOf(source: Uint8Array, code: Uint8Array): string {
  return createHash('sha1').update(source).update(code).digest('base64');
}
