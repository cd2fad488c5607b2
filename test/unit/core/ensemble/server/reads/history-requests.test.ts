import {
  type HistoryAnswer,
  type HistoryQuestion,
  type HistoryTicket,
  writeQuestion,
} from '../../../../../../core/ensemble/history/past-records.ts';
import { type Acl, OPEN_ACL } from '../../../../../../core/ensemble/jute/acl.ts';
import { ExtensionXid } from '../../../../../../core/ensemble/jute/extensions.ts';
import type { Identity } from '../../../../../../core/ensemble/jute/quorum.ts';
import { readReplyHeader } from '../../../../../../core/ensemble/jute/request.ts';
import { Connection } from '../../../../../../core/ensemble/server/connections/connection.ts';
import { LIMIT_DEFAULTS, ServerLoad } from '../../../../../../core/ensemble/server/connections/limits.ts';
import { HistoryRequests, QUESTIONS_MAX } from '../../../../../../core/ensemble/server/reads/history-requests.ts';
import { ServerStatistics } from '../../../../../../core/ensemble/server/statistics.ts';
import { DataTree } from '../../../../../../core/ensemble/tree/data-tree.ts';
import { zkCodeOf } from '../../../../../../core/kit/errors.ts';
import { NO_SESSION } from '../../../../../../core/kit/ids.ts';
import { JuteReader } from '../../../../../../core/kit/jute-reader.ts';
import { JuteWriter } from '../../../../../../core/kit/jute-writer.ts';
import { toZxid } from '../../../../../../core/kit/zxid.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { applyAll, create } from '../../tree/txns.ts';

const t = suite('server/history-requests');

const CLOSED: readonly Acl[] = [{ perms: 31, scheme: 'digest', id: 'owner:hash' }];
const OWNER: readonly Identity[] = [{ scheme: 'digest', id: 'owner:hash' }];
const STAT = {
  czxid: 1,
  mzxid: 1,
  ctime: 0,
  mtime: 0,
  version: 0,
  cversion: 0,
  aversion: 0,
  ephemeralOwner: NO_SESSION,
  dataLength: 0,
  numChildren: 0,
  pzxid: 1,
};

/** A client of a replica that has `/open` and `/closed`. */
function served(identities: readonly Identity[] = []) {
  const tree = new DataTree();
  applyAll(tree, [create('/open'), create('/closed', null, { acl: CLOSED })]);
  const tickets: HistoryTicket[] = [];
  const requests = new HistoryRequests((ticket) => tickets.push(ticket));
  const connection = new Connection({
    address: '10.0.0.1',
    identities,
    dirty: [],
    server: new ServerStatistics(0),
    load: new ServerLoad(LIMIT_DEFAULTS),
    wallMs: 0,
  });
  connection.phase = 'established';
  const ask = (question: HistoryQuestion, id = 1): void => {
    const writer = new JuteWriter();
    writeQuestion(writer, { id, question });
    requests.ask(tree, connection, 5, new JuteReader(writer.copy()));
  };
  /** The new frames: xid, error, and the id in an answer. */
  const heard = (): string[] => {
    const reader = new JuteReader(connection.output.copy());
    connection.output.reset();
    const frames: string[] = [];
    while (reader.remaining > 0) {
      const end = reader.readInt() + reader.position;
      const { xid, error } = readReplyHeader(reader);
      frames.push(`${xid} ${error}${xid === ExtensionXid.pastAnswer ? ` #${reader.readLong()}` : ''}`);
      reader.position = end;
    }
    return frames;
  };
  return { tree, requests, connection, tickets, ask, heard };
}

function znode(acl: readonly Acl[]): HistoryAnswer {
  return { type: 'znode', stat: STAT, acl, data: null, children: [] };
}

const about = (path: string): HistoryQuestion => ({ type: 'znode', zxid: toZxid(1), path, part: 'stat' });
const NO_AUTH = zkCodeOf('NO_AUTH');
const ANSWERED = `${ExtensionXid.pastAnswer} 0 #1`;
const FORBIDDEN = `${ExtensionXid.pastAnswer} ${NO_AUTH} #1`;

t('a question is acknowledged at once, passed on with the last visible txn, and answered in a frame of its own', () => {
  const { requests, tree, tickets, ask, heard } = served();
  ask(about('/open'));
  assert.equal(heard(), ['5 0']);
  assert.equal(tickets, [{ ticket: 1, question: about('/open'), end: 2, present: null }]);
  requests.onAnswer(tree, 1, znode(OPEN_ACL));
  assert.equal(heard(), [ANSWERED]);
  requests.onAnswer(tree, 1, znode(OPEN_ACL));
  assert.equal(heard(), [], 'and once only');
});

t('READ is required under the ACL of that time, and under the current one if there is a znode', () => {
  for (const [path, then, identities, expected] of [
    ['/open', OPEN_ACL, [], ANSWERED],
    ['/open', CLOSED, [], FORBIDDEN],
    ['/closed', OPEN_ACL, [], FORBIDDEN],
    ['/closed', OPEN_ACL, OWNER, ANSWERED],
    ['/gone', OPEN_ACL, [], ANSWERED],
    ['/gone', CLOSED, [], FORBIDDEN],
    ['/closed', CLOSED, [{ scheme: 'super', id: '' }], ANSWERED],
  ] as const) {
    const { requests, tree, ask, heard } = served(identities);
    ask(about(path));
    heard();
    requests.onAnswer(tree, 1, znode(then));
    assert.equal(heard(), [expected], `${path} ${JSON.stringify(then)} for ${JSON.stringify(identities)}`);
  }
});

t('a client’s identities at the time of the question count', () => {
  const { requests, tree, connection, ask, heard } = served();
  ask(about('/closed'));
  connection.identities = OWNER;
  heard();
  requests.onAnswer(tree, 1, znode(CLOSED));
  assert.equal(heard(), [FORBIDDEN]);
});

t('only the superuser learns of a deleted znode whose ACL is unknown', () => {
  const mark = { zxid: toZxid(2), time: 1, session: NO_SESSION, cxid: 1, op: 'delete' } as const;
  const blame = {
    path: '/gone',
    exists: false,
    created: null,
    changed: null,
    acl: null,
    children: null,
    deleted: mark,
  };
  for (const [identities, expected] of [
    [[], FORBIDDEN],
    [[{ scheme: 'super', id: '' }], ANSWERED],
  ] as const) {
    const { requests, tree, ask, heard } = served(identities);
    ask({ type: 'blame', path: '/gone' });
    heard();
    requests.onAnswer(tree, 1, { type: 'blame', blame, lastAcl: null });
    assert.equal(heard(), [expected]);
  }
});

t('questions beyond the bound are refused at once, and each answer makes room', () => {
  const { requests, tree, tickets, ask, heard } = served();
  for (let id = 1; id <= QUESTIONS_MAX + 1; id++) ask(about('/open'), id);
  const replies = heard();
  assert.is(replies.filter((reply) => reply === '5 0').length, QUESTIONS_MAX);
  assert.is(replies.at(-1), `5 ${zkCodeOf('THROTTLED_OP')}`);
  assert.is(tickets.length, QUESTIONS_MAX);
  requests.onAnswer(tree, 1, { type: 'zxid', zxid: toZxid(1) });
  heard();
  ask(about('/open'), 99);
  assert.equal(heard(), ['5 0']);
});

t('a closed connection gets no answer, and its question makes room', () => {
  const { requests, tree, connection, ask, heard } = served();
  ask(about('/open'));
  heard();
  connection.phase = 'closed';
  requests.onAnswer(tree, 1, znode(OPEN_ACL));
  assert.equal(heard(), []);
});

t.run();
