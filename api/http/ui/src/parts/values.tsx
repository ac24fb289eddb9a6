// Single values as they stand in tables and facts.
import type { VNode } from "preact";
import { clock, duration, NONE, secondsSince } from "../core/format";
import { capitalize } from "../core/http";
import { deviceLink } from "../core/location";
import type { Tone } from "../core/vitals";
import type { Content } from "./layout";

const LONGEST_WORD = 24;

const TONES: [Tone, RegExp][] = [
  ["good", /^(connected|enabled|healthy|completed|assigned|done|up|verified|in sync|held)$/],
  ["info", /^(running|soaking|assigning|enforced)$/],
  ["warn", /^(degraded|slow|paused|warning|differs|not reported|unverified)$/],
  ["bad", /^(unhealthy|dead|failed|aborted|error|down|disabled)$/],
];

export const toneOf = (state: string): Tone =>
  TONES.find(([, states]) => states.test(state.toLowerCase()))?.[0] ?? "idle";

/** A state in a word; its colour only repeats it. */
export const badge = (state: string, tone: Tone = toneOf(state)): VNode => (
  <span class={`badge ${tone}`}>{capitalize(state)}</span>
);

export const soft = (content: Content): VNode => <span class="soft">{content}</span>;
export const code = (content: Content): VNode => <code>{content}</code>;

/** Keeps a table from narrowing its column below the text's words. Only a very long word may still be broken. */
export const wholeWords = (text: string): Content =>
  text.split(/(\s+)/).map((word, index) =>
    word.trim() && word.length <= LONGEST_WORD ? (
      <span key={index} class="word">
        {word}
      </span>
    ) : (
      word
    ),
  );

/** How long ago, or how soon. The hub writes the year 1 for never. */
export function ago(time?: string | null): VNode {
  if (!time || time.startsWith("0001")) return soft(time ? "never" : NONE);
  const seconds = secondsSince(time);
  const text = seconds < -5 ? `in ${duration(-seconds)}` : seconds < 5 ? "just now" : `${duration(seconds)} ago`;
  return <time title={new Date(time).toString()}>{text}</time>;
}

export const at = (time: string | number): VNode => <time class="soft">{clock(time)}</time>;

export const device = (id?: string | null, module?: string | null): Content =>
  id ? <a href={deviceLink(id, "", module)}>{module ? `${id}/${module}` : id}</a> : soft(NONE);

/** A device's label, if it has one, before its id. */
export const labelled = (id: string, label?: string | null): Content =>
  label ? [<a key={id} href={deviceLink(id)} title={label}>{label}</a>, " ", soft(id)] : device(id);

/** A bar of shares of `total`. It repeats numbers that stand beside it. */
export const meter = (total: number, ...shares: [Tone, number][]): VNode => (
  <div class="meter">
    {shares.map(([tone, share]) => (
      <i key={tone} class={tone} style={{ width: `${(100 * share) / (total || 1)}%` }} />
    ))}
  </div>
);
