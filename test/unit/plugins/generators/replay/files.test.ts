/** What the replay generator makes of files as people, spreadsheets and databases save them. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import replay from '../../../../../plugins/generators/replay/index.ts';
import { makeBench, makeGenerator } from '../../../../support/plugin-bench.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../support/temporary-directory.ts';

const files = suite('plugins/generators/replay/files');

const directory = makeTemporaryDirectory('replay-files');
files.after(() => directory.remove());

type Options = Readonly<Record<string, unknown>>;
interface Event {
  readonly id?: string;
  readonly partitionkey?: string;
  readonly time: string;
  readonly data: Readonly<Record<string, unknown>>;
}

/** The events of a file, and what was warned of. Rejects with what the generator throws. */
async function replayed(name: string, content: string | Buffer, options: Options = {}) {
  writeFileSync(join(directory.path, name), content);
  const bench = makeBench(directory.path);
  const source = await makeGenerator(replay, { file: name, type: 't', speed: 1e15, ...options }, bench);
  const events: Event[] = [];
  const end = (async () => {
    for await (const batch of source) events.push(...(batch as readonly Event[]));
  })();
  // Whether it fails is looked at below; until then nobody listens.
  end.catch(() => {});
  await bench.clock.advance(10);
  await end;
  return { events, data: events.map(({ data }) => data), warnings: bench.lines };
}

async function refusal(name: string, content: string | Buffer, options: Options = {}): Promise<string> {
  const found = await replayed(name, content, options).catch((error: unknown) => String(error));
  assert.type(found, 'string', `${name} is read: ${JSON.stringify(found)}`);
  return String(found);
}

/** The values of one column, in the order of the rows. */
async function column(
  cells: readonly string[],
  { separator = ',', ...options }: { separator?: string } & Options = {},
) {
  const lines = cells.map((cell, row) => [`2024-01-01T00:00:${row + 10}Z`, cell].join(separator));
  const { data, warnings } = await replayed('column.csv', [`time${separator}v`, ...lines].join('\n'), options);
  return { values: data.map(({ v }) => v), warnings };
}

/** The times of a column, as the events have them. */
async function times(written: readonly unknown[], options: Options = {}): Promise<readonly string[]> {
  const rows = written.map((time) => JSON.stringify({ time })).join('\n');
  return (await replayed('times.ndjson', rows, options)).events.map(({ time }) => time);
}

/** One start of a replay into a durable topic. */
async function resumed(content: string, checkpoint: unknown, options: Options = {}) {
  writeFileSync(join(directory.path, 'once.csv'), content);
  const bench = makeBench(directory.path);
  const context = { ...bench.context, checkpoint, isTopicDurable: true, batchSize: 1 };
  const given = { file: 'once.csv', type: 't', speed: 1e15, ...options };
  const source = await makeGenerator(replay, given, { ...bench, context });
  const batches: { readonly events: readonly Event[]; readonly checkpoint: unknown }[] = [];
  const end = (async () => {
    for await (const batch of source) batches.push(JSON.parse(JSON.stringify(batch)));
  })();
  await Promise.all([end, bench.clock.advance(10)]);
  const values = batches.flatMap(({ events }) => events.map(({ data }) => data.v)).join('');
  return { values, checkpoints: batches.map((batch) => batch.checkpoint) };
}

const AT = '2024-01-01T00:00:00Z';

files('a table reads the same however it was saved', async () => {
  const csv = `time,who,n\r\n${AT},Zoë,1.5\r\n`;
  const rows = [{ time: AT, who: 'Zoë', n: 1.5 }];
  const utf16 = (text: string) => Buffer.from(`\ufeff${text}`, 'utf16le');
  const variants: readonly (readonly [string, string | Buffer])[] = [
    ['plain.csv', csv],
    ['marked.csv', `\ufeff${csv}`],
    ['utf16.csv', utf16(csv)],
    ['utf16-swapped.csv', utf16(csv).swap16()],
    ['UPPER.CSV', csv],
    ['tabs.tsv', csv.replaceAll(',', '\t')],
    ['unicode-text.txt', utf16(csv.replaceAll(',', '\t'))],
    ['semicolons.csv', csv.replaceAll(',', ';')],
    ['bars.csv', csv.replaceAll(',', '|')],
    ['told.csv', `sep=;\r\n${csv.replaceAll(',', ';')}`],
    ['ragged.csv', csv.replace(',n', ',n,,')],
    ['macintosh.csv', csv.replaceAll('\r\n', '\r')],
    ['mixed-ends.csv', csv.replace('\r\n', '\n')],
    ['spaced.csv', csv.replace('who,n', ' who ,n ').replaceAll('\r\n', ',\r\n , ,,\r\n').replace('Zoë', ' "Zoë" ')],
    ['titled.csv', `Guests of the week,,\r\n,,\r\n${csv}`],
    ['titled-semicolons.csv', `\r\nGuests, by time\r\n${csv.replaceAll(',', ';')}`],
    ['marked.ndjson', `\ufeff${JSON.stringify(rows[0])}\r\n`],
    ['lines.json', `${JSON.stringify(rows[0])}\n\n`],
    ['list.ndjson', JSON.stringify(rows)],
    ['pretty.json', JSON.stringify(rows, null, 2)],
    ['lines.log', `${JSON.stringify(rows[0])}\n`],
    ['utf16.json', utf16(JSON.stringify(rows))],
  ];
  for (const [name, content] of variants) assert.equal((await replayed(name, content)).data, rows, name);
  const latin = Buffer.from(csv.replace('Zoë', 'Zoë €').replace('€', '\x80'), 'latin1');
  const { data } = await replayed('latin.csv', latin, { encoding: 'windows-1252' });
  assert.is(data[0]?.who, 'Zoë €');
});

files('quotes inside a value are text', async () => {
  const { data } = await replayed(
    'quotes.csv',
    [
      'time,name,note',
      `${AT},12" pipe,"a ""b"", c"`,
      `${AT},John "Bob" Smith,"two\nlines"`,
      `${AT}, "Paris, France",="00123"`,
      `${AT},"Bob" Smith,x`,
    ].join('\n'),
  );
  assert.equal(
    data.map(({ name, note }) => [name, note]),
    [
      ['12" pipe', 'a "b", c'],
      ['John "Bob" Smith', 'two\nlines'],
      ['Paris, France', '00123'],
      ['"Bob" Smith', 'x'],
    ],
  );
});

files('blanks around a value are not part of it, unless it is quoted', async () => {
  const lines = ['time, who ,note', `${AT} , Zoë  ," a "  `, ` ${AT},Ada Lovelace\t,"b\n"`];
  const { data } = await replayed('padded.csv', lines.join('\r\n'));
  assert.equal(data, [
    { time: AT, who: 'Zoë', note: ' a ' },
    { time: AT, who: 'Ada Lovelace', note: 'b\n' },
  ]);
});

files('columns are found in any case, and repeated names are numbered', async () => {
  const { events } = await replayed('names.csv', `Id,TIME,v,v,v_2,\na,${AT},1,2,3,4\n`, { id: 'id', key: 'V_2' });
  assert.equal(events[0]?.data, { Id: 'a', TIME: AT, v: 1, v_3: 2, v_2: 3, column_6: 4 });
  assert.is(events[0]?.id, 'a');
  const { data } = await replayed('header.csv', `"Place (town, state)";time\nx;${AT}\n`);
  assert.equal(data, [{ 'Place (town, state)': 'x', time: AT }]);
});

files('a column holds only numbers, or its text stays as written', async () => {
  for (const [written, values] of [
    [
      ['1', '-2.5', '.5', '+3'],
      [1, -2.5, 0.5, 3],
    ],
    [
      ['1', '', 'NA', '-', '2.5'],
      [1, null, null, null, 2.5],
    ],
    [
      ['.5', '-1e3', '1.5E-7', '1e+21'],
      [0.5, -1000, 1.5e-7, 1e21],
    ],
    [
      ['1.10', '2.50'],
      [1.1, 2.5],
    ],
    [
      ['1.0', '2.25'],
      [1, 2.25],
    ],
    [
      ['1.20', '12.3', '123'],
      [1.2, 12.3, 123],
    ],
    [
      ['１，２３４．５', '－３', '7'],
      [1234.5, -3, 7],
    ],
    [
      ['\u22123.25', '(1.5)', '2-', '4'],
      [-3.25, -1.5, -2, 4],
    ],
    [['(1)', '(2)']],
    [['1-', '2-']],
    [['００１８５', '75001']],
    [['00185', '75001']],
    [['12345678901234567890', '7']],
    [['5e4638', '402516']],
    [['1E10', '12E4']],
    [
      ['12.50', '13.5', '14.25'],
      [12.5, 13.5, 14.25],
    ],
    [['1.10', '1.1', '1.1.2']],
    [['+4930123456', '+4940654321']],
    [['7', 'seven']],
    [['0x10', '1']],
  ] as const)
    assert.equal((await column(written)).values, values ?? written, written.join(' '));
});

files('the whole table decides how decimal commas and thousands separators are read', async () => {
  for (const [separator, written, values] of [
    [',', ['998', '"1,004"', '"1,234,567.5"'], [998, 1004, 1234567.5]],
    [';', ['5,3', '1.234,5', '7'], [5.3, 1234.5, 7]],
    [';', ['1.234.567', '1'], [1234567, 1]],
    [';', ['1\u202f234,5', "2'000,5"], [1234.5, 2000.5]],
    ['\t', ['1,234.5', '0,5'], ['1,234.5', '0,5']],
  ] as const)
    assert.equal((await column(written, { separator })).values, values, written.join(' '));
  const table = `time;mag;depth\n${AT};5,3;1.234\n`;
  assert.equal((await replayed('mark.csv', table)).data, [{ time: AT, mag: 5.3, depth: 1234 }]);
});

files('into a durable topic, each row is emitted once, also if the file grows or a later one replaces it', async () => {
  const table = 'time,v\n2020-01-01,a\n2020-01-02,b\n2020-01-03,c\n';
  const { values, checkpoints } = await resumed(table, null);
  const [afterA, , afterC] = checkpoints;
  assert.is(values, 'abc');
  assert.equal(await resumed(table, afterA), { values: 'bc', checkpoints: checkpoints.slice(1) });
  assert.is((await resumed(table, afterC)).values, '');
  assert.is((await resumed(`${table}2020-01-03,d\n`.replaceAll('\n', '\r\n'), afterC)).values, 'd');
  assert.is((await resumed('time,v\n2020-01-04,x\n', afterC)).values, 'x');
  assert.is((await resumed(table, { lastMs: 1, made: 1 })).values, 'abc', 'the checkpoint of another generator');
});

files('a file that has changed in another way waits for a choice, which counts once', async () => {
  const [checkpoint] = (await resumed('time,v\n2020-01-01,a\n', null)).checkpoints;
  const edited = 'time,v\n2020-01-01,A\n2020-01-02,b\n';
  await assert.rejects(
    resumed(edited, checkpoint),
    /once.csv has changed.* set ifReplayed to "skip" .* or to "repeat"/,
  );
  for (const [ifReplayed, values] of [
    ['skip', ''],
    ['repeat', 'Ab'],
  ]) {
    const chosen = await resumed(edited, checkpoint, { ifReplayed });
    assert.is(chosen.values, values);
    for (const options of [{}, { ifReplayed }])
      assert.is((await resumed(edited, chosen.checkpoints.at(-1), options)).values, '');
  }
});

files('the option columns sets the type of a column', async () => {
  assert.equal((await column(['1.9', '1.10'], { columns: { v: 'string' } })).values, ['1.9', '1.10']);
  const asNumber = { columns: { V: 'number' } };
  assert.equal((await column(['007', '1E3', 'NA'], asNumber)).values, [7, 1000, null]);
  await assert.rejects(column(['7', 'seven'], asNumber), /column v has "seven" among its numbers/);
  await assert.rejects(column(['1.5', '2,5'], { ...asNumber, separator: ';' }), /writes its numbers in several ways/);
  await assert.rejects(column(['7'], { columns: { w: 'string' } }), /no column is named w; the header has time, v/);
  await assert.rejects(times([AT], asNumber), /columns is only for tables/);
});

files('the option timezone applies to times without an offset, in winter and in summer', async () => {
  const berlin = { timezone: 'Europe/Berlin' };
  const written = ['2020-01-15 12:00', '15.07.2020 12:00', '2020-08-01T12:00Z', '2020-10-25 02:30', '2020-10-25 12:00'];
  assert.equal(
    (await times(written, berlin)).map((time) => time.slice(5, 16)),
    ['01-15T11:00', '07-15T10:00', '08-01T12:00', '10-25T00:30', '10-25T11:00'],
  );
  assert.equal(await times([43831.5], berlin), ['2020-01-01T11:00:00.000Z']);
  assert.equal(await times([1577880000], berlin), ['2020-01-01T12:00:00.000Z']);
  await assert.rejects(times(['01.02.2020'], berlin), /is 2020-02-01 or 2020-01-02/);
});

files('a wrong option is named as the cause', async () => {
  await assert.rejects(
    times(['13/05/2020'], { dates: 'month-first' }),
    /a date that is month-first, as the option dates says/,
  );
  const latin = Buffer.from(`time,v\n${AT},\x83`, 'latin1');
  assert.match(await refusal('e.csv', latin, { encoding: 'shift_jis' }), /or correct the option encoding$/);
});

files('an ambiguous number is refused until decimal is set', async () => {
  for (const open of ['1,004', '1.004', '１，００４'])
    await assert.rejects(
      column([open, '998'], { separator: ';' }),
      /column v: 1.004 can be read in two ways: set decimal/,
    );
  assert.equal((await column(['1,004'], { separator: ';', decimal: '.' })).values, [1004]);
  const told = await column(['1,004', '998'], { separator: ';', decimal: ',' });
  assert.equal(told, { values: [1.004, 998], warnings: [] });
});

files('a value that would turn a column of numbers into text is refused, and the advice works', async () => {
  const written = [...'123456789', 'about 5'];
  await assert.rejects(column(written), /column v has "about 5" among its numbers: .* "columns": { "v": "string" }/);
  assert.equal((await column(written, { columns: { v: 'string' } })).values, written);
  assert.equal((await column(['1', '2', 'three'])).warnings, []);
});

files('the whole column decides what its numbers mean as times', async () => {
  for (const [written, expected] of [
    [
      [1517364031, 1517364091.8],
      ['2018-01-31T02:00:31.000Z', '2018-01-31T02:01:31.800Z'],
    ],
    [[1517364031800], ['2018-01-31T02:00:31.800Z']],
    [[1517364031800000], ['2018-01-31T02:00:31.800Z']],
    [['1517364031800000000'], ['2018-01-31T02:00:31.800Z']],
    [
      [-86400, 1517364031],
      ['1969-12-31T00:00:00.000Z', '2018-01-31T02:00:31.000Z'],
    ],
    [
      [1880, '1881'],
      ['1880-01-01T00:00:00.000Z', '1881-01-01T00:00:00.000Z'],
    ],
    [
      [1958.5, 1959],
      ['1958-07-02T12:00:00.000Z', '1959-01-01T00:00:00.000Z'],
    ],
    [[20180131], ['2018-01-31T00:00:00.000Z']],
    [
      [{ $date: '2018-01-31T02:00:31Z' }, { $date: { $numberLong: '1517364031000' } }],
      ['2018-01-31T02:00:31.000Z', '2018-01-31T02:00:31.000Z'],
    ],
    [[20180131020031], ['2018-01-31T02:00:31.000Z']],
    [
      [43131.0836921296, 43132.5],
      ['2018-01-31T02:00:31.000Z', '2018-02-01T12:00:00.000Z'],
    ],
    [
      [0, 1500, 43131],
      ['1970-01-01T00:00:00.000Z', '1970-01-01T00:00:01.500Z', '1970-01-01T00:00:43.131Z'],
    ],
  ] as const)
    assert.equal(await times(written), expected, JSON.stringify(written));
});

files('the column, or an option, decides the order of day and month', async () => {
  assert.equal(await times(['01.02.2024', '31.01.2024 10:00']), [
    '2024-01-31T10:00:00.000Z',
    '2024-02-01T00:00:00.000Z',
  ]);
  assert.equal(await times(['1/2/2024', '1/31/2024']), ['2024-01-02T00:00:00.000Z', '2024-01-31T00:00:00.000Z']);
  assert.equal(await times(['01/02/2024'], { dates: 'day-first' }), ['2024-02-01T00:00:00.000Z']);
  assert.match(
    await refusal('open.csv', 'time\n01.02.2024\n'),
    /open\.csv: line 2: time: .* 2024-02-01 or 2024-01-02: .*, or set dates/,
  );
});

files('a time without an offset is in UTC on every machine', async () => {
  const written = ['２０２０－０１－０１', '2020-01-01 01:00', '2020-01-01T03:00:00.5+0100', '2020-01-01T02:30:00 Z'];
  assert.equal(
    (await times(written)).map((time) => time.slice(11, 21)),
    ['00:00:00.0', '01:00:00.0', '02:00:00.5', '02:30:00.0'],
  );
});

files('ids of 64 bits keep their digits', async () => {
  const ids = ['1234567890123456789', '1234567890123456788', '-9223372036854775808'];
  const lines = ids.map((id) => `{"id":${id},"time":"${AT}"}`);
  for (const [name, content] of [
    ['ids.ndjson', lines.join('\n')],
    ['ids.json', `[\n${lines.join(',\n')}\n]`],
  ] as const) {
    const { events } = await replayed(name, content, { id: 'id' });
    assert.equal(
      events.map(({ id, data }) => [id, data.id]),
      ids.map((id) => [id, id]),
    );
  }
});

files('a column of long ids that were saved with a fraction of zero stays as written', async () => {
  const { events } = await replayed('ids.csv', `id,n,time\n9007199254740993.0,12.0,${AT}\n,3.0,${AT}\n`);
  assert.equal(
    events.map(({ data }) => [data.id, data.n]),
    [
      ['9007199254740993.0', 12],
      ['', 3],
    ],
  );
});

files('an id or key that names no column is refused with the columns that exist', async () => {
  const table = `time,shop,total\n${AT},Leeds,5\n`;
  assert.match(await refusal('k.csv', table, { key: 'store' }), /key: no column is named store; .* time, shop, total/);
  assert.match(await refusal('k.csv', table, { id: 'nr' }), /id: no column is named nr/);
  const { events } = await replayed('k.csv', table, { key: 'data.shop', time: 'data.time' });
  assert.is(events[0]?.partitionkey, 'Leeds');
});

files('time, id and key may be nested fields, and an absent or null one is no value', async () => {
  const rows = [
    { meta: { at: 1704067200000, id: 7 }, user: { name: 'ada' } },
    { meta: { at: 1704067201000, id: null }, user: null },
    { meta: { at: 1704067202000, id: '' }, user: { name: { $oid: 'f0' } } },
  ];
  const options = { time: 'meta.at', id: 'meta.id', key: 'user.name' };
  const { events } = await replayed('nested.json', JSON.stringify(rows), options);
  assert.equal(
    events.map(({ time, id, partitionkey }) => [time.slice(11, 19), id, partitionkey]),
    [
      ['00:00:00', '7', 'ada'],
      ['00:00:01', undefined, undefined],
      ['00:00:02', undefined, '{"$oid":"f0"}'],
    ],
  );
});

async function days(written: readonly unknown[], options: Options = {}): Promise<string> {
  return (await times(written, options)).map((time) => time.replace(/T00:00:00.000Z|:00.000Z/, '')).join(' ');
}

files('two-digit years are read, but one in the future is refused until yearsFrom is set', async () => {
  for (const [written, expected, options] of [
    [['12/30/99', '1/2/00 3:04 PM'], '1999-12-30 2000-01-02T15:04'],
    [['03.02.21', '28.02.21 09:30'], '2021-02-03 2021-02-28T09:30'],
    [['7-MAR-98', '07 Mar 98 10:00', 'Mar 8, 98', 'Apr-98'], '1998-03-07 1998-03-07T10:00 1998-03-08 1998-04-01'],
    [['Sat, 07 Mar 98 10:00:00 GMT'], '1998-03-07T10:00'],
    [['98-03-07'], '1998-03-07'],
    [['21-03-07'], '2021-03-07', { dates: 'year-first' }],
    [['6/15/48', '6/15/12'], '1948-06-15 2012-06-15', { yearsFrom: 1920 }],
    [['Mar-07-1998', 'Sat Mar  7 10:00:00 1998'], '1998-03-07 1998-03-07T10:00'],
  ] as const)
    assert.is(await days(written, options), expected);
  const table = 'time\n6/15/48\n';
  assert.match(await refusal('y.csv', table), /line 2: time: "6\/15\/48" would be 2048-06-15, .* set yearsFrom/);
  assert.equal((await replayed('y.csv', table, { yearsFrom: 1900 })).warnings, []);
  assert.match(await refusal('y.csv', 'time\n21-03-07\n'), /2007-03-21 or 2021-03-07: .* day-first or year-first/);
});

files('dates of digits alone are dates, not milliseconds of 1970', async () => {
  for (const [written, expected, options] of [
    [[199912, 200001], '1999-12-01 2000-01-01'],
    [[991230, 991231], '1999-12-30 1999-12-31'],
    [[210307], '2021-03-07', { dates: 'year-first' }],
    [['070321', 80321], '2021-03-07 2021-03-08', { dates: 'day-first' }],
    [[3072021, 12252021], '2021-03-07 2021-12-25'],
    [['20122021', '20112021'], '2021-11-20 2021-12-20'],
    [[2021066], '2021-03-07'],
  ] as const)
    assert.is(await days(written, options), expected);
  assert.match(await refusal('d.csv', 'time\n210307\n'), /line 2: .*set dates/);
  assert.match((await replayed('d.csv', 'time\n999999\n')).warnings.join(), /read as milliseconds since 1970/);
  assert.equal((await replayed('d.csv', 'time\n0\n120101\n')).warnings, []);
});

files('a time may be spread over several columns', async () => {
  for (const [table, time] of [
    ['Date;Time\n27.03.2021;18:05:00\n', 'time'],
    ['day,clock\n3/27/2021,6:05 PM\n', ['day', 'clock']],
    ['day,clock\n2021-03-27 00:00:00,18:05\n', ['day', 'clock']],
    ['day,clock\n20210327,1805\n', ['day', 'clock']],
    ['y,m,d,h,min\n2021,3,27,18,5\n', ['y', 'm', 'd', 'h', 'min']],
  ] as const)
    assert.is((await replayed('apart.csv', table, { time })).events[0]?.time, '2021-03-27T18:05:00.000Z', table);
  assert.match(await refusal('apart.csv', 'day,time\n2021-03-27,18:05\n'), /name the date too: "time": \["date", /);
  assert.match(await refusal('apart.csv', 'day\n2021-03-27\n', { time: ['day', 'clock'] }), /line 2: it has no clock/);
});

files('amounts in one currency are numbers, and mixed currencies are refused', async () => {
  for (const [separator, written, values] of [
    [',', ['"£2,000.10"', '(£7.5)', '-£1', '£-2', ' £ (3.00)', '', '4'], [2000.1, -7.5, -1, -2, -3, null, 4]],
    [';', ['1.234,50\u00a0€', '-3,10 €'], [1234.5, -3.1]],
    [';', ['R$ 10,90'], [10.9]],
    [',', ['$HOME', '$', '1$2'], ['$HOME', '$', '1$2']],
  ] as const)
    assert.equal(await column(written, { separator }), { values, warnings: [] });
  await assert.rejects(column(['$5', '€5']), /column v mixes the currencies \$ and €: set "columns"/);
});

files('a column without a name is kept if it has values', async () => {
  const { events } = await replayed('index.csv', `,time,,n\nfirst,${AT},,1\n`, { key: 'column_1' });
  assert.equal(events[0]?.data, { column_1: 'first', time: AT, n: 1 });
  assert.is(events[0]?.partitionkey, 'first');
});

files('an error names the line that is wrong, not one that it makes ambiguous', async () => {
  for (const [content, reason] of [
    ['time\n01.02.2021\n27.02.2021\nSum\n', /line 4: time: expected a time .* found "Sum"/],
    ['time\n01.02.2021\n27.02.2021\n31.02.2021\n', /line 4: time: expected a time/],
    ['time,n\n44000,1\n44001,1\n,2\n', /line 4: time: expected a time .* found ""/],
    ['time\n01/02/2021\n02/27/2021\n27/02/2021\n28/02/2021\n', /line 3: time: "02\/27\/2021" is not day-first/],
    [`time,note\r\n${AT},"é\r\nb\r\nc"\r\n\r\nnever,"d\r\ne"\r\n`, /line 6: time: expected a time/],
    [`time,note\n${AT},a\n\n,\n${AT},"b\n${AT},c\n`, /line 5: a quote is not closed/],
  ] as const)
    assert.match(await refusal('blame.csv', content), reason);
});

files('a file without rows causes a warning', async () => {
  for (const [name, content] of [
    ['empty.csv', 'time,n\n'],
    ['nothing.csv', ''],
    ['nothing.json', '\n'],
    ['none.json', '[]'],
  ] as const)
    assert.equal((await replayed(name, content)).warnings, [`replay: ${name} has no rows`]);
});

files('an unusable file is refused with the line and the reason', async () => {
  for (const [name, content, reason] of [
    ['broken.ndjson', '{"time":1}\n{oops\n', 'line 2, column 2: expected a name in double quotes or }, found oops'],
    ['nan.ndjson', `{"time":"${AT}","n":NaN}`, 'line 1, column 36: expected a value, found NaN'],
    ['cut.json', '[\n{', 'line 2, column 2: expected a name in double quotes or }, found the end of the text'],
    ['number.json', '7', 'line 1: expected an object, or a list of objects, found 7'],
    ['object.json', '{}', 'line 1: it has no time, but nothing'],
    ['soon.ndjson', `{"time":"${AT}"}\n\n{"time":"soon"}\n`, 'line 3: time: expected a time such as'],
    ['null.json', '[\n{"time":null}]', 'row 1: time: expected a time such as 2024-05-01T10:00:00Z, found "null"'],
    ['wide.csv', `time,b\n${AT},2\n${AT},2,3\n`, 'line 3: expected 2 values, as the header has them, found 3'],
    ['count.csv', `time,b\r\n"${AT}",2\r\n\r\n(1 rows affected)\r\n`, 'found 1 ("(1 rows affected)")'],
    ['open.csv', `time,n\n${AT},"a\n${AT},b\n`, 'line 2: a quote is not closed'],
    ['other.csv', 'Date;n\n2020-01-01;1\n', 'no column is named time; the first line has Date, n'],
    ['book.csv', Buffer.from('PK\x03\x04'), 'found a workbook or an archive: save the sheet as CSV, or unpack it'],
    ['rows.json', gzipSync('[]'), 'found a compressed file: unpack it'],
    [
      'latin.csv',
      Buffer.from(`time,who\n${AT},Zoë\n`, 'latin1'),
      'expected text in UTF-8, found another encoding in line 2: save it as UTF-8, or set encoding',
    ],
  ] as const) {
    const found = await refusal(name, content);
    assert.ok(found.includes(`${name}: `) && found.includes(reason), found);
  }
  assert.match(await refusal('named.csv', 'time\n', { encoding: 'cp1' }), /a text encoding such as windows-1252/);
});

files('a missing number is null, whatever marks it, and a column of words keeps its strings', async () => {
  const markers = ['', ' ', 'NA', 'n/a', 'NaN', 'NULL', 'None', '-', '?', '\\N', '-inf', '#DIV/0!'];
  assert.equal((await column(['0', ...markers])).values, [0, ...markers.map(() => null)]);
  assert.equal((await column(['DE', 'NA', '', '-'])).values, ['DE', 'NA', '', '-']);
});

files('a file that grows is continued, although its empty column now has a number', async () => {
  const table = 'time,v,n\n2020-01-01,a,\n';
  const [checkpoint] = (await resumed(table, null)).checkpoints;
  assert.is((await resumed(`${table}2020-01-02,b,1\n`, checkpoint)).values, 'b');
});

files('a mostly empty column is judged by the values that it has', async () => {
  const empty = Array<string>(20).fill('');
  for (const word of ['estimated', '09:15']) assert.equal((await column([word, ...empty])).values, [word, ...empty]);
  await assert.rejects(column([...Array(10).fill('1'), 'l2', ...empty]), /has "l2" among its numbers/);
});

files('a time of day without a date is quoted once, with a hint that would help', async () => {
  const alone = await refusal('alone.csv', 'date,n\n09:15,1', { time: 'date' });
  assert.match(alone, 'line 2: date: expected a time such as 2024-05-01T10:00:00Z, found "09:15"; name the date too');
  assert.match(alone, '"time": ["day", "date"]');
  assert.match(await refusal('gap.csv', 'date,time\n2024-05-01,09:00\n,09:15'), /line 3: .* found "09:15"$/);
});

files.run();
