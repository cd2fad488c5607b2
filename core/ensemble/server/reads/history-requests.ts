/**
 * Requests about the past (core/ensemble/history/past-records.ts): passes them to the thread that reads the replica's
 * files, and filters the answers by ACL. The reply comes at once, the answer in a frame of its own, so nothing waits
 * for it.
 *
 * A znode's ACL also protects its past (D47): READ is required under the ACL of that time and, if the path has a znode
 * now, under the current one. So neither restricting a znode nor opening it reveals its past.
 *
 * Deleting a znode is the way to remove a secret. So nobody gets its earlier data, not even after the path is created again.
 *
 * Bound: `QUESTIONS_MAX` questions at a time per replica; more are refused with THROTTLED_OP.
 */

import { type OutcomeCode, zkCodeOf } from '../../../kit/errors.ts';
import type { JuteReader } from '../../../kit/jute-reader.ts';
import {
  type HistoryAnswer,
  type HistoryTicket,
  type NamedQuestion,
  type PastAnswer,
  readQuestion,
  writeCompaction,
  writePastAnswer,
} from '../../history/past-records.ts';
import { type Acl, Permission } from '../../jute/acl.ts';
import { ExtensionXid } from '../../jute/extensions.ts';
import type { Identity } from '../../jute/quorum.ts';
import { writeReplyHeader } from '../../jute/request.ts';
import type { Stat } from '../../jute/stat.ts';
import type { DataTree } from '../../tree/data-tree.ts';
import { isAllowed } from '../access/authorize.ts';
import type { Connection } from '../connections/connection.ts';

export const QUESTIONS_MAX = 64;

interface PendingQuestion extends NamedQuestion {
  readonly connection: Connection;
  /** The client's identities when it asked. */
  readonly identities: readonly Identity[];
  /** For a blame: the znode's ACL at that time. */
  readonly presentAcl: readonly Acl[] | null;
}

export class HistoryRequests {
  readonly #lookUp: (ticket: HistoryTicket) => void;
  readonly #pending = new Map<number, PendingQuestion>();
  #nextTicket = 1;

  constructor(lookUp: (ticket: HistoryTicket) => void) {
    this.#lookUp = lookUp;
  }

  /** @throws JuteError if the question does not decode */
  ask(tree: DataTree, connection: Connection, xid: number, body: JuteReader): void {
    const { id, question } = readQuestion(body);
    const isFull = this.#pending.size >= QUESTIONS_MAX;
    connection.reply(xid, tree.lastProcessedZxid, isFull ? zkCodeOf('THROTTLED_OP') : 0);
    if (isFull) return;
    const ticket = this.#nextTicket++;
    const row = question.type === 'blame' ? tree.find(question.path) : -1;
    const { identities } = connection;
    this.#pending.set(ticket, { id, question, connection, identities, presentAcl: row < 0 ? null : tree.acl(row) });
    this.#lookUp({ ticket, question, end: tree.lastProcessedZxid, present: row < 0 ? null : tree.stat(row) });
  }

  /** @param tree  the current one */
  onAnswer(tree: DataTree, ticket: number, answer: HistoryAnswer): void {
    const pending = this.#pending.get(ticket);
    this.#pending.delete(ticket);
    if (pending === undefined || pending.connection.phase !== 'established') return;
    const visible = this.#filter(tree, pending, answer);
    if (visible.type === 'refused')
      return sendAnswer(tree, pending, visible.code, (output) => output.writeString(visible.detail));
    if (visible.type === 'compacted')
      return sendAnswer(tree, pending, 'COMPACTED', (output) => writeCompaction(output, visible));
    sendAnswer(tree, pending, null, (output) => writePastAnswer(output, visible));
  }

  #filter(
    tree: DataTree,
    pending: PendingQuestion,
    answer: HistoryAnswer,
  ): PastAnswer | Exclude<HistoryAnswer, ReadAnswer> {
    const { question } = pending;
    switch (answer.type) {
      case 'znode': {
        const { path = '', part = 'stat' } = question.type === 'znode' ? question : {};
        if (!mayRead(tree, pending, path, answer.acl)) return NO_AUTH;
        const { stat, data, children } = answer;
        if (part !== 'data') return { type: 'znode', stat, data: null, children };
        return isDeleted(tree, path, stat) ? DELETED : { type: 'znode', stat, data, children };
      }
      case 'diff': {
        const visible = answer.rows.filter(({ change, acl }) => mayRead(tree, pending, change.path, acl));
        return { ...answer, rows: visible.map(({ change }) => change) };
      }
      case 'blame': {
        const { blame, lastAcl } = answer;
        const isUnknown = !blame.exists && blame.created === null && blame.deleted === null;
        const acl = blame.exists ? pending.presentAcl : lastAcl;
        return isUnknown || mayRead(tree, pending, blame.path, acl) ? { type: 'blame', blame } : NO_AUTH;
      }
      default:
        return answer;
    }
  }
}

type ReadAnswer = HistoryAnswer & { readonly type: 'zxid' | 'znode' | 'diff' | 'blame' };

const NO_AUTH = { type: 'refused', code: 'NO_AUTH', detail: null } as const;
const DELETED = {
  type: 'refused',
  code: 'NO_NODE',
  detail: 'it has been deleted since, and the data of a deleted znode is shown to nobody',
} as const;

function isDeleted(tree: DataTree, path: string, past: Stat): boolean {
  const row = tree.find(path);
  return row < 0 || tree.stat(row).czxid !== past.czxid;
}

function mayRead(
  tree: DataTree,
  { connection, identities }: PendingQuestion,
  path: string,
  pastAcl: readonly Acl[] | null,
): boolean {
  if (connection.skipsAcl) return true;
  const isSuper = identities.some(({ scheme }) => scheme === 'super');
  // If the ACL of that time is unknown, only a superuser may read.
  if (pastAcl === null) return isSuper;
  const currentAcl = currentAclOf(tree, path);
  return (
    isAllowed(pastAcl, Permission.read, identities) &&
    (currentAcl === null || isAllowed(currentAcl, Permission.read, identities))
  );
}

function currentAclOf(tree: DataTree, path: string): readonly Acl[] | null {
  const row = tree.find(path);
  return row < 0 ? null : tree.acl(row);
}

function sendAnswer(
  tree: DataTree,
  { connection, id }: PendingQuestion,
  error: OutcomeCode | null,
  writeBody: (output: Connection['output']) => void,
): void {
  const start = connection.beginFrame();
  const code = error === null ? 0 : zkCodeOf(error);
  writeReplyHeader(connection.output, ExtensionXid.pastAnswer, tree.lastProcessedZxid, code);
  connection.output.writeLong(id);
  writeBody(connection.output);
  connection.endLongFrame(start);
}
