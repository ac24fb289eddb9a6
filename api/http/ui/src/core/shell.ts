// Command lines for a POSIX shell.

/** Options by name: `true` is a switch, an array repeats the option, and empty values are left out. */
export type Flags = Record<string, string | string[] | boolean | null | undefined>;

/** Quotes one word, if it needs that. */
export function shellWord(text: string): string {
  if (/^[\w.:/@%,+-][\w.:/@%,+=-]*$/.test(text)) return text;
  // Conditions contain apostrophes, which are easier to read in double quotes.
  if (text.includes("'") && !/["$`\\!]/.test(text)) return `"${text}"`;
  return `'${text.replaceAll("'", "'\\''")}'`;
}

function flag(name: string, value: Flags[string]): string {
  if (!value) return "";
  if (value === true) return ` --${name}`;
  return [value]
    .flat()
    .map((text) => ` --${name}${text.startsWith("-") ? "=" : " "}${shellWord(text)}`)
    .join("");
}

/** Returns ` --name value` for each option that has a value. */
export const flags = (options: Flags): string =>
  Object.entries(options)
    .map(([name, value]) => flag(name, value))
    .join("");

/** Returns a `roost` command line. Operands that look like options go after `--`. */
export function roost(subcommand: string, operands: (string | undefined)[] = [], options: Flags = {}): string {
  const words = operands.map((text) => ` ${shellWord(text ?? "")}`).join("");
  const isAmbiguous = operands.some((text) => /^-./.test(text ?? ""));
  return `roost ${subcommand}${isAmbiguous ? `${flags(options)} --${words}` : words + flags(options)}`;
}

/** Returns `command` with `input` as its standard input. */
export const withInput = (input: string, command: string): string => `printf %s ${shellWord(input)} | ${command}`;
