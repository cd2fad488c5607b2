import { BatchBuffer } from '../../../../../core/events/batch-bytes/batch-buffer.ts';
import { VarintReader } from '../../../../../core/events/batch-bytes/varint-reader.ts';
import { putJson } from '../../../../../core/events/records/json-value.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/records/json-value');

t('a string is written as by JSON.stringify, wherever its special character is', () => {
  const buffer = new BatchBuffer();
  for (const special of ['"', '\\', '\n', '\0', '\x1f', ' ', '\x7f', 'é', '🙂', '\ud800']) {
    for (let length = 28; length < 52; length += 1) {
      for (let place = 0; place <= length; place += 1) {
        const text = `${'a'.repeat(place)}${special}${'b'.repeat(length - place)}`;
        const end = putJson(buffer, 100, text);
        const bytes = buffer.reach(end);
        const size = new VarintReader(bytes, 100, end).skipBytes();
        assert.is(bytes.toString('utf8', end - size, end), JSON.stringify(text));
      }
    }
  }
});

t.run();
