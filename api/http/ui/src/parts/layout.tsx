// The building blocks of pages.
import type { ComponentChildren, VNode } from "preact";
import { Icon } from "./icon";
import type { Tone } from "../core/vitals";

export type Content = ComponentChildren;

interface Titled {
  title: Content;
  /** Stands beside the title, in small print. */
  note?: Content;
  actions?: Content;
  children?: Content;
}

export const Heading = ({ title, note, actions, children }: Titled): VNode => (
  <div class="heading">
    <div>
      <div class="row">
        <h1>{title}</h1>
        {children}
      </div>
      {note && <p class="soft">{note}</p>}
    </div>
    <div class="row">{actions}</div>
  </div>
);

export const Card = ({ title, note, actions, children }: Titled): VNode => (
  <div class="card">
    <div class="bar">
      <h2>{title}</h2>
      <span class="soft grow">{note}</span>
      {actions}
    </div>
    {children}
  </div>
);

interface StatProps extends Titled {
  subtitle?: string;
  value: Content;
}

export const Stat = ({ title, subtitle, value, note, actions, children }: StatProps): VNode => (
  <div class="card stat">
    {actions && <div class="corner">{actions}</div>}
    <div class="soft">{title}</div>
    {subtitle && (
      <div class="soft" title={subtitle}>
        <small>{subtitle}</small>
      </div>
    )}
    <div>
      <b>{value}</b> <span class="soft">{note}</span>
    </div>
    {children}
  </div>
);

export const Notice = ({ tone, title, children, actions }: Titled & { tone: Tone }): VNode => (
  <div class={`notice ${tone}`}>
    <Icon name={tone} />
    <div class="grow">
      <strong>{title}</strong>
      {children && <div>{children}</div>}
    </div>
    {actions}
  </div>
);

export const ErrorNotice = ({ error }: { error?: Error }): Content =>
  error && (
    <div role="alert">
      <Notice tone="bad" title={error.message.replace(/[.?]?$/, (mark) => mark || ".")} />
    </div>
  );

/** Says that there is nothing, and how to change that. */
export const Empty = ({ title, children, command }: Titled & { command?: string }): VNode => (
  <div class="empty">
    <strong>{title}</strong>
    {children && <p class="soft">{children}</p>}
    {command && <code>{command}</code>}
  </div>
);

/** Names with their values; those without a value are left out. */
export const Facts = ({ facts }: { facts: Record<string, Content> }): VNode => (
  <dl>
    {Object.entries(facts).map(
      ([name, value]) =>
        value && (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ),
    )}
  </dl>
);

interface TabsProps {
  /** `tabs` for the parts of a page, `chips` for a filter. */
  look: "tabs" | "chips";
  /** Tells two filters of a page apart. */
  name?: string;
  /** Labels by value. */
  choices: Record<string, string | false>;
  current?: string;
  link: (value: string) => string;
}

export const Tabs = ({ look, name = "Filter", choices, current = "", link }: TabsProps): VNode => (
  <nav class={look} aria-label={look === "tabs" ? "Sections" : name}>
    {Object.entries(choices).map(
      ([value, label]) =>
        label && (
          <a key={value} href={link(value)} aria-current={value === current}>
            {label}
          </a>
        ),
    )}
  </nav>
);
