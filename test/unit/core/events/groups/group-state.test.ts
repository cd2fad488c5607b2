import {
  assignmentOf,
  encodeGroup,
  encodeOffset,
  membersOf,
  parseGroup,
  parseOffset,
} from '../../../../../core/events/groups/group-state.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('events/groups/group-state');

t('group znodes are read back as written, and are readable JSON', () => {
  const state = { generation: 3, members: { a: [0, 2], b: [] } };
  assert.equal(parseGroup('/g', encodeGroup(state)), state);
  const offset = { offset: 7, generation: 2, member: 'a', ahead: [[9, 12]] as const };
  assert.equal(parseOffset('/g/0', encodeOffset(offset)), offset);
  assert.is(Buffer.from(encodeOffset({ ...offset, ahead: [] })).toString(), '{"offset":7,"generation":2,"member":"a"}');
});

t('a range of offsets that an earlier build wrote without content is left out', () => {
  const text = '{"offset":3,"generation":0,"ahead":[[10,7],[10,10],[12,14]]}';
  assert.equal(parseOffset('/o', Buffer.from(text)).ahead, [[12, 14]]);
});

t('an assignment converts to members and back', () => {
  const assignment = new Map([
    [1, 'a'],
    [0, 'b'],
    [3, 'a'],
  ]);
  const members = membersOf(['a', 'b', 'c'], assignment);
  assert.equal(members, { a: [1, 3], b: [0], c: [] });
  assert.equal([...assignmentOf({ generation: 1, members })].sort(), [...assignment].sort());
});

t('invalid content of a znode is an error that names its path', () => {
  const wrong = [
    '',
    'x',
    '[]',
    '{"generation":1}',
    '{"generation":1,"members":{"a":[-1]}}',
    '{"generation":1.5,"members":{}}',
  ];
  for (const text of wrong) assert.throws(() => parseGroup('/g', Buffer.from(text)), /the znode \/g is invalid/);
  const offsets = [
    '{}',
    '{"offset":-1,"generation":0}',
    '{"offset":1,"generation":0,"ahead":[[3]]}',
    '{"offset":1,"generation":0,"ahead":7}',
  ];
  for (const text of offsets) assert.throws(() => parseOffset('/o', Buffer.from(text)), /the znode \/o is invalid/);
});

t.run();
