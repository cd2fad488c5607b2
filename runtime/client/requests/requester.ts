/**
 * Passes operations to the session. It validates paths, prefixes the chroot, and lets the session settle the promise.
 * The operations themselves are in `operations/`.
 */

import type { Acl } from '../../../core/ensemble/jute/acl.ts';
import type { JuteWriter } from '../../../core/kit/jute-writer.ts';
import type { WriteBody } from '../connection/frame-writer.ts';
import type { ReplyShape } from '../session/pending-request.ts';
import type { RequestSpec, Session } from '../session/session.ts';
import type { CallOptions } from './call-options.ts';
import type { CreateOptions } from './create-request.ts';
import { type Chroot, checkPath } from './path.ts';

type AclProvider = (path: string) => readonly Acl[] | undefined;

export class Requester {
  readonly session: Session;
  readonly chroot: Chroot;
  readonly #aclProvider: AclProvider | undefined;

  constructor(session: Session, chroot: Chroot, aclProvider?: AclProvider) {
    this.session = session;
    this.chroot = chroot;
    this.#aclProvider = aclProvider;
  }

  /** Adds the ACL of the client's provider, if the options have none. */
  withAcl<Options extends CreateOptions>(path: string, options: Options): Options {
    const acl = options.acl === undefined ? this.#aclProvider?.(path) : undefined;
    return acl === undefined ? options : { ...options, acl };
  }

  /** Sends a request. An invalid path is rejected locally (BAD_ARGUMENTS). */
  request<Body, Value>(spec: RequestSpec<Body, Value>, { signal }: CallOptions): Promise<Value> {
    return new Promise((resolve, reject) => {
      if (spec.path !== null) checkPath(spec.path);
      this.session.submit(spec, { resolve, reject }, signal);
    });
  }

  /** Sends a request whose body is just a path. */
  askPath<Value>(op: number, path: string, shape: ReplyShape<Value>, options: CallOptions): Promise<Value> {
    return this.request({ op, writeBody: writePath, body: this.chroot.toServer(path), path, shape }, options);
  }

  /** Sends a request that has no path. */
  ask<Body, Value>(
    op: number,
    { writeBody, body }: { readonly writeBody: WriteBody<Body>; readonly body: Body },
    shape: ReplyShape<Value>,
    options: CallOptions,
  ): Promise<Value> {
    return this.request({ op, writeBody, body, path: null, shape }, options);
  }
}

export function writePath(writer: JuteWriter, path: string): void {
  writer.writeString(path);
}
