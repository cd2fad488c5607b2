import { checkRequirements } from '../../../../../../runtime/pipelines/base/plugins/plugin-loader.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const requirements = suite('runtime/pipeline/plugin-requirements');

const HERE = {
  engine: '1.4.2',
  loaded: new Map([
    ['base', '2.0.0'],
    ['mute', null],
  ] as const),
};

requirements('a plugin loads if this version and the plugins before it are in its ranges', () => {
  for (const wanted of [
    {},
    { engine: '^1.4.0' },
    { engine: '>=1 <2', requires: { base: '^2.0.0', mute: '*' } },
    { requires: { base: '*' } },
  ]) {
    checkRequirements(wanted, HERE);
  }
  checkRequirements({ engine: '^2.0.0' }, { ...HERE, engine: '2.0.0-rc.1' });
});

requirements('otherwise the error says what is missing, and what is there', () => {
  const cases: readonly (readonly [Parameters<typeof checkRequirements>[0], RegExp])[] = [
    [{ engine: '^2' }, /needs threadkeeper \^2, and this is 1\.4\.2/],
    [{ engine: 'soon' }, /engine: "soon" is not a valid version range/],
    [{ requires: { absent: '*' } }, /requires plugin absent: list absent before it/],
    [{ requires: { base: '^1' } }, /requires plugin base \^1, and 2\.0\.0 is loaded/],
    [{ requires: { mute: '^1' } }, /requires plugin mute \^1, which declares no version/],
  ];
  for (const [wanted, message] of cases) assert.throws(() => checkRequirements(wanted, HERE), message);
});

requirements.run();
