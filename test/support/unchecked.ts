/** Gives a value the type that its place expects: for input that is invalid on purpose, or data whose shape the test knows. */
export function unchecked<Expected>(value: unknown): Expected {
  return value as Expected;
}
