// Unsaved input, which is dropped only after a confirmation.
import { useLayoutEffect } from "preact/hooks";

/** Whether a draft is in the dialog or in the page itself. */
type Scope = "dialog" | "page";

const drafts = new Set<{ scope: Scope }>();

/** Registers a draft while `isDirty`. */
export function useDraft(isDirty: boolean, scope: Scope = "page"): void {
  useLayoutEffect(() => {
    const draft = { scope };
    if (isDirty) drafts.add(draft);
    return () => void drafts.delete(draft);
  }, [isDirty]);
}

/** Returns whether there is no draft, in `scope` if one is given, or the user agrees to lose it. */
export const mayDiscard = (scope?: Scope): boolean =>
  ![...drafts].some((draft) => !scope || draft.scope === scope) || confirm("Discard your unsaved changes?");

/** Drops all drafts, so that leaving the page needs no further confirmation. */
export const discardDrafts = (): void => drafts.clear();

addEventListener("beforeunload", (event) => drafts.size > 0 && event.preventDefault());

// This listener must run before the router's, so `location.ts` imports this module.
addEventListener("hashchange", (event) => {
  if (mayDiscard()) return;
  event.stopImmediatePropagation();
  history.pushState(null, "", event.oldURL);
});
