/** The entry to the rules of the ensemble: the types of its records, and the history of its tree. */

export type { Blame, BlameMark } from './history/blame-scan.ts';
export type { PathChange } from './history/range-diff.ts';
export { type Acl, OPEN_ACL, Permission } from './jute/acl.ts';
export { readConnectResponse } from './jute/connect.ts';
export { FrameDecoder } from './jute/frame.ts';
export type { Stat } from './jute/stat.ts';
export { LogScanner } from './jute/txn-log.ts';
export { type DataTree, NO_ROW, type Row } from './tree/data-tree.ts';
export { quorumSize } from './zab/quorum.ts';
