/** Decides which source of a setting counts, for handlers, jobs and steps (E472). */

/**
 * Later sources win, value by value. `undefined` sets nothing. Pass them in this order: the kind's defaults, the definition, what the
 * configuration says explicitly, and the options of the start or step.
 */
export function resolveSettings<Settings extends object>(
  first: Settings,
  ...later: readonly ({ readonly [Name in keyof Settings]?: Settings[Name] | undefined } | undefined)[]
): Settings {
  const settings = { ...first };
  for (const source of later) {
    for (const name in source) {
      const below = settings[name];
      const above = source[name];
      if (above === undefined) continue;
      settings[name] = isGroup(below) && isGroup(above) ? resolveSettings<typeof below>(below, above) : above;
    }
  }
  return settings;
}

function isGroup(value: unknown): value is object {
  return typeof value === 'object' && value !== null;
}
