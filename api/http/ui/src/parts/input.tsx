// One field of an editor.
import type { VNode } from "preact";
import { useId } from "preact/hooks";
import type { Content } from "./layout";

export interface Input {
  name: string;
  label: string;
  /** The default is one line of text. The value of a checkbox is `on` or empty; that of a file is its name. */
  type?: "number" | "json" | "lines" | "password" | "checkbox" | "file" | "date" | "datetime-local";
  /** Labels by value. Makes it a drop-down list. */
  choices?: Record<string, string>;
  suggestions?: string[];
  /** Its value until something is typed, if that depends on other fields. */
  initial?: string;
  placeholder?: string;
  hint?: Content;
  required?: boolean;
  disabled?: boolean;
  /** Takes half a row. */
  half?: boolean;
  /** Belongs to the checkbox before it, and is indented. */
  nested?: boolean;
  /** Stands under "More options". */
  advanced?: boolean;
  /** May contain a credential, so it is never written to the browser's storage. Passwords and files never are. */
  secret?: boolean;
  /** Matches the refusals that concern this field, besides those that contain its name or label. */
  refusal?: RegExp;
}

interface Props {
  input: Input;
  value: string;
  error?: string;
  onChange: (value: string, file?: File) => void;
}

const MAX_ROWS = 14;

function control(id: string, { input, value, error, onChange }: Props): VNode {
  const { name, type, choices, placeholder, suggestions } = input;
  const common = {
    id,
    name,
    disabled: input.disabled,
    "aria-required": input.required,
    "aria-invalid": Boolean(error),
    "aria-describedby": `${id}-note`,
  };
  const text = { ...common, value, onInput: (event: Event) => onChange((event.target as HTMLInputElement).value) };
  if (choices) {
    // A stored value that is not among the choices stays selectable.
    const all = Object.hasOwn(choices, value) ? choices : { [value]: value, ...choices };
    return (
      <select {...text}>
        {Object.entries(all).map(([choice, label]) => (
          <option key={choice} value={choice}>
            {label}
          </option>
        ))}
      </select>
    );
  }
  switch (type) {
    case "checkbox":
      return (
        <input {...common} type="checkbox" checked={Boolean(value)} onChange={() => onChange(value ? "" : "on")} />
      );
    case "file":
      return (
        <input
          {...common}
          type="file"
          onChange={({ currentTarget: { files } }) => onChange(files?.[0]?.name ?? "", files?.[0])}
        />
      );
    case "json":
    case "lines":
      return <textarea {...text} placeholder={placeholder} rows={Math.min(MAX_ROWS, value.split("\n").length + 1)} />;
    case "password":
      return <input {...text} type="password" placeholder={placeholder} autocomplete="new-password" />;
    case "date":
      return <input {...text} type="date" />;
    case "datetime-local":
      return <input {...text} type="datetime-local" />;
    default:
      return suggestions ? (
        <>
          <input {...text} placeholder={placeholder} autocomplete="off" list={`${id}-list`} />
          <datalist id={`${id}-list`}>
            {suggestions.map((suggestion) => (
              <option key={suggestion} value={suggestion} />
            ))}
          </datalist>
        </>
      ) : (
        <input {...text} placeholder={placeholder} autocomplete="off" inputMode={type && "decimal"} />
      );
  }
}

export function InputField(props: Props): VNode {
  const id = useId();
  const { input, error } = props;
  return (
    <div class={`field ${input.half ? "half" : ""} ${input.nested ? "nested" : ""} ${input.type ?? ""}-field`}>
      <label for={id}>{input.label}</label>
      {control(id, props)}
      <small id={`${id}-note`} class="soft">
        {error ? (
          <span class="bad" role="alert">
            {error}
          </span>
        ) : (
          input.hint
        )}
      </small>
    </div>
  );
}
