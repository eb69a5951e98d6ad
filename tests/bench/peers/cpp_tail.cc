// The C++ peer of the tail benchmark: an asynchronous client with round_robin. See tail/load.h.
#include <chrono>
#include <string>
#include <thread>

#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/grpcpp.h>

#include "../tail/load.h"

namespace {

struct Call {
    tail_call *timed;
    grpc::ClientContext context;
    grpc::ByteBuffer answer;
    grpc::Status status;
    std::unique_ptr<grpc::GenericClientAsyncResponseReader> reader;
};

grpc::GenericStub *stub;
grpc::CompletionQueue *queue;
std::string path;

void Begin(tail_call *timed)
{
    auto *call = new Call;
    grpc::Slice empty;
    call->timed = timed;
    call->context.set_deadline(std::chrono::system_clock::now() +
                               std::chrono::milliseconds(TIMEOUT_MS));
    call->reader = stub->PrepareUnaryCall(&call->context, path, grpc::ByteBuffer(&empty, 1), queue);
    call->reader->StartCall();
    call->reader->Finish(&call->answer, &call->status, call);
}

void Complete()
{
    void *tag;
    bool ok;
    while (queue->Next(&tag, &ok)) {
        std::unique_ptr<Call> call(static_cast<Call *>(tag));
        tail_end(call->timed, ok && call->status.ok());
    }
}

} // namespace

int main(int argc, char **argv)
{
    if (argc != 5) {
        return 2;
    }
    grpc::ChannelArguments arguments;
    arguments.SetLoadBalancingPolicyName("round_robin");
    arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
    stub = new grpc::GenericStub(grpc::CreateCustomChannel(
        std::string("ipv4:") + argv[1], grpc::InsecureChannelCredentials(), arguments));
    queue = new grpc::CompletionQueue;
    path = std::string("/draft.bench.tail.v1.TailService/") + argv[2];
    std::thread completing(Complete);
    tail_run(argv, Begin);
    queue->Shutdown();
    completing.join();
}
