import { withoutPrefix } from '../../../../../../runtime/app/api/http/proxy-prefix.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const route = suite('http/proxy-prefix');

route('a path means the same with and without a prefix', () => {
  for (const path of ['/', '/api', '/api/events.tail', '/data', '/site/main.js', '/lib/uplot.css'])
    for (const prefix of ['', '/tk', '/api/tk', '/lib/a/b']) assert.is(withoutPrefix(prefix + path, 'text/html'), path);
});

route('a probe of an unknown path does not get the page', () => {
  assert.is(withoutPrefix('/readyz', '*/*'), '/readyz');
});

route.run();
