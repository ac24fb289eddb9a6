import { Fragment, type VNode } from "preact";
import { useState } from "preact/hooks";
import type { Loaded, Paged } from "../core/load";
import { Button } from "./controls";
import { type Content, ErrorNotice } from "./layout";

/**
 * A title, the content of a row's cell, and classes: `number`, `wide` (takes the free width), `clip` (the same in
 * one line), `minor` (left out on phones), `extra` (also on tablets),
 * `actions` (buttons, without a visible title), `pick` (a checkbox).
 */
export type Column<T> = [title: string, content: (row: T) => Content, classes?: string];

interface Props<T> {
  label: string;
  rows: Loaded<T[]> | Paged<T>;
  columns: (Column<T> | false)[];
  empty?: Content;
  /** Identifies a row of a list whose rows move. */
  rowKey?: (row: T) => string | number;
  /** What a row shows when it is opened. */
  detail?: (row: T) => Content;
}

/** A table with its states: loading, failed, empty, and one page of many. */
export function Table<T>({ label, rows, columns, empty, rowKey, detail }: Props<T>): VNode {
  const [opened, setOpened] = useState<string | number>();
  const { data, error, number, back, forward } = rows as Paged<T>;
  const shown = columns.filter((column) => column !== false);
  const line = (row: T, index: number): VNode => {
    const key = rowKey?.(row) ?? index;
    const isOpen = opened === key;
    return (
      <Fragment key={key}>
        <tr>
          {detail && (
            <td class="toggle">
              <button
                type="button"
                aria-label="Details"
                aria-expanded={isOpen}
                onClick={() => setOpened(isOpen ? undefined : key)}
              />
            </td>
          )}
          {shown.map(([title, content, classes]) => (
            <td key={title} class={classes}>
              {content(row)}
            </td>
          ))}
        </tr>
        {isOpen && (
          <tr class="detail">
            <td colSpan={shown.length + 1}>{detail?.(row)}</td>
          </tr>
        )}
      </Fragment>
    );
  };
  return (
    <>
      <ErrorNotice error={error} />
      {data?.length ? (
        // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll a wide table
        <section class="scroll" tabIndex={0} aria-label={label}>
          <table>
            <thead>
              <tr>
                {detail && (
                  <th class="actions">
                    <span>Details</span>
                  </th>
                )}
                {shown.map(([title, , classes]) => (
                  <th key={title} class={classes}>
                    <span>{title}</span>
                  </th>
                ))}
              </tr>
            </thead>
            <tbody>{data.map(line)}</tbody>
          </table>
        </section>
      ) : data ? (
        empty
      ) : (
        !error && <div class="empty soft loading">Loading…</div>
      )}
      {(back || forward) && (
        <div class="bar foot">
          <span class="soft grow">Page {number}</span>
          <Button onClick={back}>Previous</Button>
          <Button onClick={forward}>Next</Button>
        </div>
      )}
    </>
  );
}
