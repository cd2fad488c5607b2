/**
 * Recognises an index module: one that only exports other modules again. It has no state, so a reload may always evaluate it again.
 *
 * Every statement must have one of the forms below. Any other text, valid or not, counts as code that may have state.
 */

/** Strings come first, because they may contain what looks like a comment. */
const TOKEN = /'(?:[^'\\\n]|\\.)*'|"(?:[^"\\\n]|\\.)*"|\/\/.*|\/\*[\s\S]*?\*\/|[\w$\u00c0-\u1fff]+|\.{3}|\S/g;

// The forms match tokens that each end in a space, with `""` for every string.
const NAME = String.raw`(?!(?:null|undefined|true|false) )[A-Za-z_$\u00c0-\u1fff][\w$\u00c0-\u1fff]* `;
const NAMES = String.raw`\{ (?:${NAME}|"" |[,:] )*\} `;
const SOURCE = `"" (?:(?:with|assert) ${NAMES})?`;
const REQUIRED = String.raw`require \( "" \) `;
const IMPORTED = String.raw`(?:${REQUIRED}|${NAME})(?:\. ${NAME})*`;
const MEMBERS = String.raw`\{ (?:(?:\.{3} |(?:${NAME}|"" ): )?${IMPORTED}(?:, |(?=\})))+\} `;
const EXPORTS = String.raw`(?:module \. )?exports `;
const GETTER = String.raw`enumerable : true , get : function \( \) \{ return ${IMPORTED}; \} `;

const FORMS = [
  '; ',
  '"" ',
  // ES modules and TypeScript
  `import ${SOURCE}`,
  String.raw`(?:import|export) (?:type )?(?:${NAME}(?:, )?)?(?:${NAMES}|\* (?:as ${NAME})?)?from ${SOURCE}`,
  `export (?:type )?${NAMES}`,
  `export default ${IMPORTED}`,
  // CommonJS
  REQUIRED,
  String.raw`(?:const|let|var) (?:${NAME}|${NAMES})= ${REQUIRED}(?:\. ${NAME})*`,
  `${EXPORTS}= ${MEMBERS}`,
  String.raw`${EXPORTS}(?:\. ${NAME})?= ${IMPORTED}`,
  String.raw`Object \. assign \( ${EXPORTS}(?:, ${IMPORTED})+(?:, )?\) `,
  // What TypeScript compiles an index module to
  String.raw`(?:exports \. ${NAME}= )+void 0 `,
  String.raw`Object \. defineProperty \( exports , "" , \{ (?:value : true |${GETTER})\} \) `,
  String.raw`(?:${NAME}\. )?__exportStar \( ${REQUIRED}, exports \) `,
].map((form) => new RegExp(form, 'y'));
/** The helpers that TypeScript writes above such a module. Each ends with its first line that is not indented. */
const COMPILER_HELPER =
  /^var (__createBinding|__exportStar) = \(this && this\.\1\) \|\| .*\r?\n(?:[ \t].*\r?\n|\}\) : .*\r?\n)*\}\)*;/gm;

export function isIndexModule(code: string): boolean {
  const tokens = (code.replace(COMPILER_HELPER, '').match(TOKEN) ?? []).filter((token) => !/^\/[/*]/.test(token));
  const text = tokens.map((token) => (/^['"]./.test(token) ? '"" ' : `${token} `)).join('');
  for (let at = 0; at < text.length;) {
    const length = Math.max(...FORMS.map((form) => lengthOfMatch(form, text, at)));
    if (length === 0) return false;
    at += length;
  }
  return true;
}

function lengthOfMatch(form: RegExp, text: string, at: number): number {
  form.lastIndex = at;
  return form.exec(text)?.[0].length ?? 0;
}
