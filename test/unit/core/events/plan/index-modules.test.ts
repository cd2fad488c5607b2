import { isIndexModule } from '../../../../../core/events/plan/index-modules.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/plan/index-modules');

const COMPILED = `"use strict";
var __createBinding = (this && this.__createBinding) || (Object.create ? (function(o, m, k, k2) {
    if (k2 === undefined) k2 = k;
    Object.defineProperty(o, k2, desc);
}) : (function(o, m, k, k2) {
    o[k2] = m[k];
}));
var __exportStar = (this && this.__exportStar) || function(m, exports) {
    for (var p in m) if (p !== "default") __createBinding(exports, m, p);
};
Object.defineProperty(exports, "__esModule", { value: true });
exports.vat = exports.toll = void 0;
__exportStar(require("./prices"), exports);
var taxes_1 = require("./taxes");
Object.defineProperty(exports, "vat", { enumerable: true, get: function () { return taxes_1.vat; } });
//# sourceMappingURL=index.js.map`;

t('a module that only exports others again is an index module', () => {
  const missed = [
    "export * from './a.js'\nexport * as b from './b.js'\nexport { default, c as d, } from './c.js'",
    "/** It's all here. */ import a, { b } from './a.js'; // and more\nimport './c.js'; export { b }; export default a;",
    "import * as größe from './a.js'; export { größe }; export { default as b } from './b.json' with { type: 'json' };",
    "export type * from './a.ts'; import type { B } from './b.ts'; export { type C, c } from './c.ts'; export type { B };",
    "'use strict'; module.exports = require('./a');",
    "const { a, b: c } = require('./a'); module.exports = { a, c, d: require('./d').d, ...require('./e') };",
    "exports.a = require('./a'); module.exports.b = require('./b').b; Object.assign(exports, require('./c'));",
    COMPILED,
  ].filter((code) => !isIndexModule(code));
  assert.equal(missed, []);
});

t('a module with any other code is not', () => {
  const mistaken = [
    'export const cache = new Map();',
    'export let count;',
    'export default { rate };',
    'export default new Bus',
    'export default create\n()',
    "import 'a//b'; start();",
    '/* one */ start(); /* two */',
    'module.exports = {};',
    'module.exports = { db: null };',
    'exports.count = 0;',
    "module.exports = require('./a')();",
    "const bus = require('./a').create();",
    `${COMPILED}\nexports.seen = [];`,
  ].filter((code) => isIndexModule(`import './a.js';\n${code}`));
  assert.equal(mistaken, []);
});

t.run();
