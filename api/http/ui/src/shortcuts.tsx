import type { VNode } from "preact";
import { createPreference } from "./core/store";
import { pageNamed } from "./navigation";
import { Facts } from "./parts/layout";
import { dialog, show } from "./parts/overlay";

/** The pages that `g` and a letter lead to. */
const JUMPS: Record<string, string | undefined> = {
  o: "",
  d: "devices",
  l: "live",
  q: "queries",
  j: "jobs",
  c: "cluster",
};

/** Returns the keys that lead to the offered pages, by the pages' titles. */
function offeredJumps(): Record<string, VNode> {
  const jumps = Object.entries(JUMPS).flatMap(([letter, name]) => {
    const page = pageNamed(name);
    return page?.[4]() ? [[page[2], <kbd key={letter}>g {letter}</kbd>]] : [];
  });
  return Object.fromEntries(jumps);
}

/** Speech input types single letters by accident, so they can be turned off. */
const disabled = createPreference("shortcuts-off");

export const showShortcuts = (): void =>
  show("Keyboard shortcuts", [
    <Facts
      key="keys"
      facts={{
        Search: <kbd>/</kbd>,
        ...offeredJumps(),
        "Next and previous row": <kbd>j, k</kbd>,
        "Open the row": <kbd>Enter</kbd>,
        "Leave a field or dialog": <kbd>Esc</kbd>,
        "This list": <kbd>?</kbd>,
      }}
    />,
    <label key="switch" class="row">
      <input
        type="checkbox"
        defaultChecked={!disabled.value}
        onChange={(event) => disabled.set(event.currentTarget.checked ? "" : "yes")}
      />
      Use these shortcuts
    </label>,
  ]);

function moveInList(step: number): void {
  const rows = [...document.querySelectorAll("tbody tr:has(a, button)")];
  const current = rows.findIndex((row) => row.contains(document.activeElement));
  rows[Math.max(0, current + step)]?.querySelector<HTMLElement>("a, button")?.focus();
}

export function listenForShortcuts(): void {
  let previous = "";
  addEventListener("keydown", (event) => {
    const { key } = event;
    const field = (event.target as Element).closest<HTMLElement>("input, textarea, select");
    if (dialog.value || event.ctrlKey || event.metaKey || event.altKey) return;
    if (key === "Escape") field?.blur();
    if (field || disabled.value) return;
    const jump = previous === "g" ? JUMPS[key] : undefined;
    previous = key;
    if (jump !== undefined) location.hash = `/${jump}`;
    else if (key === "/") document.getElementById("search")?.focus();
    else if (key === "?") showShortcuts();
    else if (key === "j" || key === "k") moveInList(key === "j" ? 1 : -1);
    else return;
    event.preventDefault();
  });
}
