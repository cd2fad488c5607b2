/** How the reference pages show the values that a setting or an option accepts. */

/** Appends the values to the meaning, unless the meaning or the default already shows them. */
export function withValues(meaning: string, values: string, standard: string): string {
  const isEvident =
    values === 'string' ||
    (values === 'true or false' && /true|false/.test(standard)) ||
    (['list', 'object'].includes(values) && /^`[[{]/.test(standard)) ||
    values.split(', ').every((choice) => choice.startsWith('`') && meaning.includes(choice));
  return isEvident ? meaning : `${meaning.replace(/\.?$/, '.')} *(${values})*`;
}
