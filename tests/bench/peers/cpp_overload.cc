// cpp_overload KIND THREADS: the C++ peer of the overload benchmark; prints its port. Threads share a
// completion queue. A call whose deadline has passed is not begun, as gRPC's guide to deadlines
// advises. The generic service saves it the decoding.
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <thread>

#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/grpcpp.h>

#include "../overload/work.h"

namespace {

grpc::AsyncGenericService service;
std::unique_ptr<grpc::ServerCompletionQueue> queue;
const char *kind;

class Call {
public:
    Call() : stream_(&context_)
    {
        service.RequestCall(&context_, &stream_, queue.get(), queue.get(), this);
    }
    void Proceed(bool ok)
    {
        if (state_ == kAccepting && ok) {
            state_ = kReading;
            stream_.Read(&message_, this);
        } else if (state_ == kReading && ok) {
            state_ = kFinishing;
            Answer();
        } else {
            new Call;
            delete this;
        }
    }

private:
    void Answer()
    {
        std::chrono::nanoseconds left = context_.deadline() - std::chrono::system_clock::now();
        if (left.count() > 0 && work(kind, static_cast<uint64_t>(left.count()))) {
            stream_.WriteAndFinish(message_, grpc::WriteOptions(), grpc::Status::OK, this);
        } else {
            stream_.Finish(grpc::Status(grpc::DEADLINE_EXCEEDED, "late"), this);
        }
    }

    enum { kAccepting, kReading, kFinishing } state_ = kAccepting;
    grpc::GenericServerContext context_;
    grpc::GenericServerAsyncReaderWriter stream_;
    grpc::ByteBuffer message_;
};

void Serve()
{
    void *tag;
    bool ok;
    while (queue->Next(&tag, &ok)) {
        static_cast<Call *>(tag)->Proceed(ok);
    }
}

} // namespace

int main(int argc, char **argv)
{
    if (argc != 3) {
        std::fprintf(stderr, "usage: cpp_overload KIND THREADS\n");
        return 2;
    }
    kind = argv[1];
    grpc::ServerBuilder builder;
    int port = 0;
    builder.AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &port);
    builder.RegisterAsyncGenericService(&service);
    queue = builder.AddCompletionQueue();
    auto server = builder.BuildAndStart();
    if (server == nullptr) {
        std::fprintf(stderr, "cpp_overload: cannot listen\n");
        return 1;
    }
    for (int i = 0; i < 100; i++) {
        new Call;
    }
    std::printf("%d\n", port);
    std::fflush(stdout);
    for (int i = 1; i < std::atoi(argv[2]); i++) {
        std::thread(Serve).detach();
    }
    Serve();
}
