/** Environment variables in a configuration, and what is hidden when one is stored or shown. */
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these are the placeholders of a configuration

import { propertiesOf } from '../../../../../core/kit/properties.ts';
import { entryOf, sectionsOf } from '../../../../../runtime/app/config/live/config-entry.ts';
import { loadConfig } from '../../../../../runtime/app/config/load.ts';
import { shownConfig } from '../../../../../runtime/app/config/shown.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('config/variables and secrets');

const ENV = { TOKEN: 'SECRET_1', PLACE: 'SECRET_2', EMPTY: '', NESTED: '${TOKEN} $& SECRET_3' };

function load(inline: object) {
  return loadConfig({ inline, env: ENV, cwd: '/' });
}

function withOptions(options: unknown) {
  return { pipelines: [{ name: 'p', topic: 't', handler: { use: 'x', options } }] };
}

async function filled(options: unknown): Promise<unknown> {
  return (await load(withOptions(options))).config.pipelines[0]?.handler?.options;
}

/** All that is stored or printed. */
async function revealed(inline: object): Promise<string> {
  const { config, sections, placeholders } = await load(inline);
  return JSON.stringify([entryOf(sections), shownConfig(config, placeholders)]);
}

t('a variable stays a string, even if it looks like JSON', async () => {
  const env = { COUNT: '12', FLAG: 'true' };
  const { config } = await loadConfig({ inline: withOptions({ a: '${env:COUNT}', b: '${env:FLAG}' }), env, cwd: '/' });
  assert.equal(config.pipelines[0]?.handler?.options, { a: '12', b: 'true' });
});

t('${NAME} is filled in secrets, URLs and headers, and ${env:NAME} in any string', async () => {
  const options = {
    token: '${TOKEN}',
    secrets: ['${NESTED}'],
    url: '${PLACE}/in',
    target: 'https://h/${PLACE}?t=${env:TOKEN}',
    headers: { 'X-Auth': 'Bearer ${TOKEN}' },
    sql: 'select ${TOKEN} from ${env:PLACE}${env:EMPTY}',
    password: 'a$${TOKEN}',
    note: '$${env:TOKEN} $${TOKEN}',
  };
  assert.equal(await filled(options), {
    token: 'SECRET_1',
    secrets: [ENV.NESTED],
    url: 'SECRET_2/in',
    target: 'https://h/SECRET_2?t=SECRET_1',
    headers: { 'X-Auth': 'Bearer SECRET_1' },
    sql: 'select ${TOKEN} from SECRET_2',
    password: 'a${TOKEN}',
    note: '${env:TOKEN} $${TOKEN}',
  });
});

t('settings of the ensemble and options of listed plugins take variables too', async () => {
  const inline = { ensemble: { saslUsers: { shop: '${TOKEN}' } }, plugins: [['x', { url: 'https://h/${PLACE}' }]] };
  const { config, sections } = await load(inline);
  assert.equal(config.ensemble.saslUsers, { shop: 'SECRET_1' });
  assert.equal(config.plugins[0]?.options, { url: 'https://h/SECRET_2' });
  assert.equal(sections.plugins, [{ use: 'x', options: { url: 'https://h/${PLACE}' } }]);
});

t('a variable that is unset, empty in a secret, or miswritten is an error that names the key', async () => {
  await assert.rejects(filled({ token: '${NONE}' }), /handler\.options\.token.*variable NONE.*not set/);
  await assert.rejects(filled({ note: '${env:constructor}' }), /options\.note.*not set/);
  await assert.rejects(filled({ headers: { a: 'Bearer ${EMPTY}' } }), /options\.headers\.a.*empty/);
  await assert.rejects(filled({ token: '${TOKEN:-x}' }), /options\.token.*another placeholder/);
});

t("a secret in a shell's syntax is refused if that variable is set, and else stays, with a warning", async () => {
  for (const token of ['$TOKEN', '%TOKEN%'])
    await assert.rejects(load(withOptions({ token })), /options\.token: expected \$\{TOKEN\}/);
  const { warnings } = await load(withOptions({ token: '$UNSET', note: '$TOKEN' }));
  assert.match(warnings.join('\n'), /^pipelines\[0\]\.handler\.options\.token looks like a variable[^\n]*$/);
});

t('values of variables are neither stored nor shown, and an entry with placeholders needs nothing else', async () => {
  const options = { url: 'https://me:${TOKEN}@h/${PLACE}?t=${TOKEN}', token: '${TOKEN}', note: 'in ${env:PLACE}' };
  const inline = { ...withOptions(options), znodes: { '/a': '${env:PLACE}' } };
  assert.not.match(await revealed(inline), /SECRET/);
  const stored = entryOf((await load(inline)).sections);
  assert.equal(stored.hidden, []);
  const again = sectionsOf({ number: 1, time: '', author: '', comment: '', ...stored }, {});
  assert.equal((await load(propertiesOf(again))).config.pipelines, (await load(inline)).config.pipelines);
});

t('of URLs and headers, only what is known to be harmless is stored or shown', async () => {
  const urls = [
    'https://h.example/services/SECRET',
    'https://h.example?SECRET',
    'https://h.example/${PLACE}?a=SECRET==',
    'https://h.example#SECRET',
    'https://SECRET@h.example',
    'https://me:SECRET/x@h.example',
    'jdbc:sqlserver://h.example;password=SECRET',
    'h.example/SECRET',
    '${PLACE}/SECRET',
  ];
  const headers = { 'X-Auth': 'SECRET', 'Content-Type': 'text/csv', list: ['SECRET'] };
  const text = await revealed(withOptions({ urls, headers, tokens: ['SECRET'], source: 'https://shop/orders' }));
  assert.not.match(text, /SECRET/);
  for (const harmless of ['https://h.example/(hidden)', 'text/csv', 'https://shop/orders'])
    assert.match(text, harmless);
});

t('a hidden URL is restored only from a configuration that has the same one', async () => {
  const sectionsWith = async (url: string) => (await load(withOptions({ url }))).sections;
  const [first, second] = [await sectionsWith('https://h/v1'), await sectionsWith('https://h/v2')];
  assert.is.not(entryOf(first).digest, entryOf(second).digest);
  const entry = { number: 1, time: '', author: '', comment: '', ...entryOf(first) };
  assert.throws(() => sectionsOf(entry, second), /stored without pipelines\.p\.handler\.options\.url/);
  assert.match(JSON.stringify(sectionsOf(entry, second, [first])), 'https://h/v1');
});

t('an error about a misplaced step does not show its secrets', async () => {
  const step = { options: { headers: { a: 'SECRET' }, url: `https://h/SECRET${'x'.repeat(200)}` } };
  const isClean = (error: unknown) => /pipelines/.test(String(error)) && !/SECRET/.test(String(error));
  await assert.rejects(load({ pipelines: [{ name: 'p', topic: 't', handler: [step] }] }), isClean);
});

t.run();
