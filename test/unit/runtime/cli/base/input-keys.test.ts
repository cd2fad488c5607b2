import { keysIn } from '../../../../../runtime/cli/base/input-keys.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/cli/input keys');
const ID = '9007199254740993123';

t('lists, tables and JSON give the same keys, in UTF-8 and UTF-16', () => {
  const files: readonly (readonly [text: string, column?: string])[] = [
    [`zoë b\n${ID}`],
    [` zoë b \r\n\r\n${ID}\t\r\n`],
    [`"zoë b",\r"${ID}",\r,\r`],
    [`sep=;\nCustomers\nname;"ID"\na, b;zoë b\n;\n"c\nd";${ID}\n`, 'id'],
    [`id\nzoë b\n${ID}\n`, 'id'],
    [`[\n  "zoë b",\n  ${ID}\n]`],
    [`{"key":"zoë b","state":1}\n{"key":${ID}}\n`],
    [`[{"user":"zoë b"},{"user":"${ID}"}]`, 'user'],
  ];
  for (const [text, column] of files)
    for (const bytes of [Buffer.from(text), Buffer.from(`\ufeff${text}`, 'utf16le')])
      assert.equal(keysIn(bytes, column), ['zoë b', ID], text);
});

t('what could erase the wrong key is refused', () => {
  assert.throws(() => keysIn(Buffer.from('ada\n7,bob\n')), /line 2 has several values/);
  assert.throws(() => keysIn(Buffer.from('name,id\nDoe, Jo,7\n'), 'id'), /line 2 has more values/);
  assert.throws(() => keysIn(Buffer.from('name\nada\n'), 'id'), /no header with the column id/);
  assert.throws(() => keysIn(Buffer.from('9.0072E+18\n')), /has rounded/);
  assert.throws(() => keysIn(Buffer.from('["ada",null]')), /item 2/);
  assert.throws(() => keysIn(Buffer.from('zoë\n', 'latin1')), /save it as UTF-8/);
});

t.run();
