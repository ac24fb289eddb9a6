// The manual is not part of the binary, and the page loads nothing from elsewhere, so this says where it is.
import { Facts } from "./parts/layout";
import { copyButton, show } from "./parts/overlay";
import { code } from "./parts/values";

const INSTALLED = "file:///usr/share/doc/roost/html/index.html";

export const showManual = (): void =>
  show(
    "Manual",
    <>
      <p>The manual comes with Roost's package. On a machine that has the package, open this address:</p>
      <div class="secret">
        <strong class="grow">Searchable site</strong>
        {copyButton("Copy", () => INSTALLED)}
        <pre>{INSTALLED}</pre>
      </div>
      <Facts
        facts={{
          "In a checkout": code("docs/README.md"),
          "This dashboard": code("docs/guides/dashboard.md"),
          Commands: code("roost --help"),
        }}
      />
    </>,
  );
