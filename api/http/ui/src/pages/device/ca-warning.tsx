// The warning for an identity that needs a certificate from a CA, on a hub that trusts none.
import { useApi } from "../../core/load";
import { type Content, Notice } from "../../parts/layout";
import type { ConnectionInfo } from "../../schemas";

function useProblem(): [title: string, remedy: string] | undefined {
  const { data } = useApi<ConnectionInfo>("/admin/connection-info");
  if (!data || data.verifiedDeviceCas) return undefined;
  return data.deviceCas
    ? ["No CA of this hub is verified", "Certificates are refused until an owner runs roost ca verify."]
    : ["This hub has no CA", "Certificates are refused until an owner adds one, under Access or with roost ca add."];
}

export function CaWarning(): Content {
  const [title, remedy] = useProblem() ?? [];
  return (
    title && (
      <Notice tone="warn" title={title}>
        {remedy}
      </Notice>
    )
  );
}

/** The hint of a form's field. */
export function CaHint(): Content {
  const problem = useProblem();
  if (!problem) return "One of the hub's certificate authorities must have issued it";
  return <span class="warn">{problem.join(". ")}</span>;
}
