/**
 * One operation of a ZooKeeper transaction. Pipelines, propagators and handlers collect operations, and the runtime
 * commits them atomically. Version -1 matches any version.
 */

export type ZnodeOp =
  | { readonly type: 'create'; readonly path: string; readonly data: Uint8Array }
  | { readonly type: 'set'; readonly path: string; readonly data: Uint8Array; readonly version: number }
  | { readonly type: 'delete'; readonly path: string; readonly version: number }
  /** Changes nothing; the transaction fails unless the znode has this version. */
  | { readonly type: 'check'; readonly path: string; readonly version: number };
