/**
 * One operation of a ZooKeeper transaction, as data. Pipelines, propagators and handlers collect them, and the runtime
 * commits all of them or none. A version of -1 means any.
 */

export type ZnodeOp =
  | { readonly type: 'create'; readonly path: string; readonly data: Uint8Array }
  | { readonly type: 'set'; readonly path: string; readonly data: Uint8Array; readonly version: number }
  | { readonly type: 'delete'; readonly path: string; readonly version: number }
  /** Changes nothing; the transaction fails unless the znode has this version. */
  | { readonly type: 'check'; readonly path: string; readonly version: number };
