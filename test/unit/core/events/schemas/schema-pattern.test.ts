import { patternOf } from '../../../../../core/events/schemas/schema-pattern.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/schemas/schema-pattern');

/** A pattern, a string that it matches, and one that it does not. */
const PATTERNS: readonly (readonly [string, string, string])[] = [
  [String.raw`^\d{3}\-\d{4}$`, '555-0100', '5550100'],
  [String.raw`^\p{L}\_\ \:\#\@$`, 'é_ :#@', 'p{L}_ :#@'],
  [String.raw`^[\w-.]+$`, 'a-b.c', 'a,b'],
  [String.raw`^[a\-z\_]$`, '-', 'b'],
  [String.raw`^[a-z0-9\.\_-]+$`, 'b-._', 'B'],
  [String.raw`\A\d+\Z`, '12', 'A12Z'],
  ['^{a}]$', '{a}]', 'a'],
  ['^[]a]$', ']', 'b'],
  ['^[^]a]$', 'b', ']'],
  ['(?i)^abc$', 'aBC', 'abd'],
  ['^(?i)abc$', 'aBC', 'xabc'],
  [String.raw`\A(?i:a[b-d](e))f$`, 'ACEf', 'ACEF'],
  ['(?x) ^a\\ b [ ] # why\n c$', 'a b c', 'abc'],
  ['^a++(?>b|c){1,2}+$', 'aabc', 'aa'],
  [String.raw`^(?P<n>a)(?<=a)\1\011.$`, 'aa\t😀', 'ab\t😀'],
];

t("patterns in Java's and Python's syntax mean what they mean there", () => {
  for (const [pattern, good, bad] of PATTERNS) {
    assert.equal([patternOf(pattern).test(good), patternOf(pattern).test(bad)], [true, false], pattern);
  }
});

t('a pattern that cannot be translated is refused as it was written', () => {
  assert.throws(() => patternOf(String.raw`\-(a`), /\\-\(a/);
  for (const pattern of ['[a', String.raw`\Qa\E`, '(?(1)a|b)\\-']) assert.throws(() => patternOf(pattern), SyntaxError);
});

t.run();
