import { Fragment, type VNode } from "preact";
import { useState } from "preact/hooks";
import type { Loaded, Paged } from "../core/load";
import { Button } from "./controls";
import { type Content, ErrorNotice } from "./layout";

/**
 * A title, the content of a row's cell, and classes: `number`, `wide` (takes the free width), `clip` (the same in
 * one line), `minor` (left out on phones), `extra` (also on tablets),
 * `actions` (buttons, without a visible title), `pick` (a checkbox). A column with a sort key can be sorted by.
 */
export type Column<T> = [title: string, content: (row: T) => Content, classes?: string, sortKey?: string];

/** The order of a table's rows. The table only shows it: the rows must arrive sorted. */
export interface Order {
  key?: string;
  isDescending: boolean;
  /** Returns whether the first click on a column sorts it in descending order. */
  startsDescending?: (key: string) => boolean;
  /** Returns the address of the list in another order. */
  link: (key: string, isDescending: boolean) => string;
}

interface Props<T> {
  label: string;
  rows: Loaded<T[]> | Paged<T>;
  columns: (Column<T> | false)[];
  empty?: Content;
  /** Identifies a row of a list whose rows move. */
  rowKey?: (row: T) => string | number;
  /** What a row shows when it is opened. */
  detail?: (row: T) => Content;
  /** Whether a phone shows each row as a block. */
  stacked?: boolean;
  order?: Order;
}

function header<T>([title, , classes, sortKey]: Column<T>, order?: Order): VNode {
  const isSorted = sortKey !== undefined && sortKey === order?.key;
  const direction = order?.isDescending ? "descending" : "ascending";
  return (
    <th key={sortKey ?? title} class={classes} aria-sort={isSorted ? direction : undefined}>
      {order && sortKey ? (
        <a href={order.link(sortKey, isSorted ? !order.isDescending : Boolean(order.startsDescending?.(sortKey)))}>
          {title}
        </a>
      ) : (
        <span>{title}</span>
      )}
    </th>
  );
}

/** Chooses the order on a phone, where a stacked table has no headers. */
function orderSelect<T>(columns: Column<T>[], order: Order): VNode {
  const options = ([title, , , key]: Column<T>): Content =>
    key &&
    ["ascending", "descending"].map((direction, index) => (
      <option key={direction} value={order.link(key, index > 0)}>{`Sort by ${title}, ${direction}`}</option>
    ));
  return (
    <div class="bar phone-only">
      <select
        aria-label="Order"
        value={order.key ? order.link(order.key, order.isDescending) : ""}
        onChange={(event) => location.assign(event.currentTarget.value)}
      >
        {!order.key && <option value="">Sort by…</option>}
        {columns.map(options)}
      </select>
    </div>
  );
}

/** A table with its states: loading, failed, empty, and one page of many. */
export function Table<T>({ label, rows, columns, empty, rowKey, detail, stacked, order }: Props<T>): VNode {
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
          {shown.map(([title, content, classes, sortKey]) => (
            <td key={sortKey ?? title} class={classes} data-title={title}>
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
      {stacked && order && orderSelect(shown, order)}
      <ErrorNotice error={error} />
      {data?.length ? (
        // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll a wide table
        <section class="scroll" tabIndex={0} aria-label={label}>
          <table class={stacked ? "stacked" : undefined}>
            <thead>
              <tr>
                {detail && (
                  <th class="actions">
                    <span>Details</span>
                  </th>
                )}
                {shown.map((column) => header(column, order))}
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
