import { useLayoutEffect, useState } from "preact/hooks";

/** A value outside the components. Those that `use` it are rendered again when it is set. */
export interface Store<T> {
  value: T;
  set(value: T): void;
  use(): T;
}

export function createStore<T>(initial: T): Store<T> {
  const listeners = new Set<() => void>();
  const store: Store<T> = {
    value: initial,
    set(value) {
      store.value = value;
      for (const listener of listeners) listener();
    },
    use() {
      const [, rerender] = useState({});
      useLayoutEffect(() => {
        const listener = (): void => rerender({});
        listeners.add(listener);
        return () => void listeners.delete(listener);
      }, []);
      return store.value;
    },
  };
  return store;
}

/** A store that the browser remembers, if it allows that. */
export function createPreference(name: string): Store<string> {
  const store = createStore("");
  const { set } = store;
  try {
    store.value = localStorage.getItem(name) ?? "";
    store.set = (value) => {
      set(value);
      localStorage.setItem(name, value);
    };
  } catch {
    // Storage is turned off: the preference lasts as long as the page.
  }
  return store;
}

/** False while the tab is hidden. A hidden page asks the hub for nothing. */
export const visible = createStore(!document.hidden);
document.addEventListener("visibilitychange", () => visible.set(!document.hidden));
