/**
 * The client loads each codec with `require`. Under tsx, that makes a second copy of the client, whose buffers and errors
 * the first cannot use. So we import the codecs ourselves.
 */

import { types } from 'node:util';
import { apiVersionsV3, createAPI } from '@platformatic/kafka';
import type { Api } from './broker-watch.ts';

export type Codec = Api & { readonly version: number };
type Codecs = { readonly createAPI?: unknown } & Readonly<Record<`${string}V${number}`, { readonly api: Codec }>>;

let importing: Promise<object> | undefined;

/** @param loaded  what the client has loaded for the request of this name */
export function withCodec(name: string, loaded: Codec, use: (codec: Codec) => void): void {
  if (!types.isProxy(apiVersionsV3)) return use(loaded);
  // In a bundle, the entry is missing or belongs to another copy, and the client imports its codecs itself.
  importing ??= import('@platformatic/kafka/apis').catch(() => ({}));
  void importing.then((imported) => {
    const codecs = imported as Codecs;
    const own = codecs[`${name.charAt(0).toLowerCase()}${name.slice(1)}V${loaded.version}`]?.api;
    use(codecs.createAPI === createAPI ? (own ?? loaded) : loaded);
  });
}
